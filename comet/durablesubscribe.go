package comet

import (
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/resume"
	"github.com/halleycomet/halley/comet/internal/journal"
)

// positions is what a subscribe asks of durable channels, and what its reply will say.
type positions struct {
	replay bool                      // it has Salesforce's extension instead of ours
	asked  map[string]bayeux.RawJSON // by subscription
	done   map[string]bool           // an array may repeat a name thousands of times, and each may cost a question to the store
	serial uint64
	marks  resume.Marks
}

// positionsOf returns nil unless the comet has durable channels and the subscribe has one of the two extensions.
func (x *exchange) positionsOf(m *bayeux.Message) *positions {
	if x.srv.durable == nil || m.Ext == "" || x.session.peer || x.local != nil {
		return nil
	}
	p := &positions{asked: map[string]bayeux.RawJSON{}, done: map[string]bool{}, serial: resume.SerialOf(m)}
	ext := m.ExtField(resume.Ext)
	if ext == "" {
		ext, p.replay, p.serial = m.ExtField(replayExt), true, 0
	}
	if ext == "" || ext[0] != '{' {
		return nil
	}
	ext.Members(func(name string, value bayeux.RawJSON) { p.asked[bayeux.CleanChannel(name)] = value })
	return p
}

// maxSeconds keeps "since" within what a Duration can say.
const maxSeconds = 1 << 31

// wish returns where the client wants a subscription to begin. given reports whether that is a position.
func (p *positions) wish(name string) (start journal.Start, given bool) {
	if p.replay {
		return replayStart(p.asked, name)
	}
	text := p.asked[name]
	mark := resume.ParseMark(text)
	if mark.Seconds > 0 {
		return journal.Start{Since: time.Now().Add(-time.Duration(min(mark.Seconds, maxSeconds)) * time.Second)}, false
	}
	start.Position = mark.Position
	return start, text != "" && text != "null" && (mark.Position > 0 || text.Field("seconds") != "0")
}

// follow decides where a subscription begins. It returns what gives the session the cursor, or nil if there is to be none.
// While the store is away, a position is taken on trust, and checked when the cursor catches up.
func (x *exchange) follow(p *positions, name string) (add func(), bad bayeux.Error) {
	if p == nil || p.done[name] {
		return nil, ""
	}
	p.done[name] = true
	s, j := x.srv, x.srv.durable.journal
	start, given := p.wish(name)
	durable, lost := s.durable.keepsAnyOf(name), j.LastLost(name)
	var gap resume.Reason
	switch {
	case given && !durable:
		gap = resume.NotDurable
	// Salesforce's wire tells a gap only here, so its subscriptions must not begin before a hole in the log.
	case p.replay && given && start.Position < lost:
		gap = resume.Expired
	case p.replay && !start.Since.IsZero() && lost > 0:
		start = journal.Start{Mark: resume.Mark{Position: lost}}
	case given:
		gap, _ = s.checkPosition(s.life, name, start.Position)
	case start.Since.IsZero():
		if start.Position = j.Now(name); start.Position == 0 {
			start.Since = time.Now()
		}
	}
	if gap != "" {
		s.gap(x.session, name, start.Position, gap)
		if p.replay {
			return nil, replayRefused(p.asked[name], start.Position)
		}
		start.Mark = resume.Mark{Position: j.Now(name), Gap: gap, After: start.Position}
	}
	if !durable {
		return nil, ""
	}
	start.Serial = p.serial
	return func() {
		if mark := x.session.addCursor(name, p.replay, start); !p.replay {
			p.marks.Add(name, mark)
		}
	}, ""
}

// gap counts and logs a subscription that cannot be continued.
func (s *Server) gap(session *session, name string, position uint64, why resume.Reason) {
	s.durable.gaps.WithLabelValues(string(why)).Inc()
	if suppressed, ok := s.durable.gapWarnings.Allow(time.Now()); ok {
		s.log.Warn("a subscription cannot be continued; its client is told of a gap", zap.String("reason", string(why)),
			zap.String("subscription", truncate(name)), zap.Uint64("position", position),
			zap.String("session", shortID(session.id)), zap.Int("suppressed", suppressed))
	}
}
