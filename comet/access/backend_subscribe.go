package access

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/resume"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/backend"
	"github.com/halleycomet/halley/comet/internal/turn"
	"github.com/halleycomet/halley/internal/sessionnote"
)

// No library repeats a subscribe that has failed, but all subscribe again in a new session. So a subscribe without a
// clear answer is postponed: its session ends as soon as the backend allows it. One that has only missed its turn is
// left to the comet, which keeps the session.

// Names of session attributes.
const (
	attributeFaye      = "halley.access.faye"      // true if the client is Faye's
	attributePostponed = "halley.access.postponed" // its *postponements
)

const (
	// maxPostponed is how many of a session's channels the backend is asked about again.
	maxPostponed = 16
	// longPause is the pause between such questions beyond which it no longer doubles.
	longPause = 8 * time.Second
	// notFoundTime is how long "not found" may come from a deployment rather than a deleted record.
	notFoundTime = 5 * time.Minute
)

// postponed is the key that marks such a subscribe.
type postponed struct{}

// postponements are the postponed subscribes of a session. They are guarded by Policy.postponing.
type postponements struct {
	waiting  []postponement // the next to be asked about comes first
	overflow bool           // there were more, which only a new session brings back
	retrying bool           // a timer or a question is under way
	unwatch  func()         // removes the extension that the session has while retrying is set
}

type postponement struct {
	channel string // what the backend is asked about
	name    string // what the client would unsubscribe from
	since   time.Time
}

// PrepareSubscribes implements [comet.BatchPolicy]: it asks the backend about several channels at a time.
func (p *Policy) PrepareSubscribes(s *comet.Session, channels []string, m *comet.Message) any {
	return p.askSubscribes(ClaimsOf(s), channels, m)
}

// askSubscribes returns the backend's answers about those of the channels that the rules leave to it.
func (p *Policy) askSubscribes(claims Claims, channels []string, m *comet.Message) map[string]error {
	r := p.rules.Load()
	if r == nil || p.cfg.Backend == nil || m.From.Local() {
		return nil
	}
	asked := slices.DeleteFunc(slices.Clone(channels), func(channel string) bool { return r.Decide(Subscribe, channel, claims) != AskBackend })
	return p.cfg.Backend.MaySubscribeAll(m, claims.Text(p.userClaim()), asked)
}

func (p *Policy) askSubscribe(s *comet.Session, user, channel string, m *comet.Message) error {
	answers, _ := m.Prepared().(map[string]error)
	err, asked := answers[channel]
	if !asked {
		err = p.cfg.Backend.MaySubscribe(m, user, channel)
	}
	hasFailed := err != nil && !errors.Is(err, backend.ErrRefused) && !errors.Is(err, turn.ErrMissed)
	if hasFailed {
		m.SetValue(postponed{}, true)
		name := bayeux.CleanChannel(cmp.Or(m.Subscription.Text(), channel)) // differs for a derived channel
		p.postponeSubscribe(s, postponement{strings.Clone(channel), strings.Clone(name), time.Now()})
	}
	return err
}

func (p *Policy) postponeSubscribe(s *comet.Session, one postponement) {
	p.postponing.Lock()
	defer p.postponing.Unlock()
	all, _ := s.Attribute(attributePostponed).(*postponements)
	if all == nil {
		all = new(postponements)
		s.SetAttribute(attributePostponed, all)
	}
	switch {
	case slices.ContainsFunc(all.waiting, func(other postponement) bool { return other.name == one.name }):
	case len(all.waiting) < maxPostponed:
		all.waiting = append(all.waiting, one)
	default:
		all.overflow = true
	}
	if !all.retrying {
		all.retrying = true
		all.unwatch = p.watchReplies(s, all)
		p.retrySubscribes(s, all, retryPause())
	}
}

// watchReplies forgets what a client unsubscribes from. Faye's client would forget a postponed channel by itself, so it is
// told that it has subscribed, unless a serial shows that halley.js looks after that.
func (p *Policy) watchReplies(s *comet.Session, all *postponements) (unwatch func()) {
	faye := s.Attribute(attributeFaye) != nil
	return s.AddExtension(comet.Extension{Reply: func(m *comet.Message) bool {
		switch {
		case m.Channel == bayeux.MetaUnsubscribe:
			names, _ := m.Subscription.Strings()
			for _, name := range names {
				p.forgetSubscribe(all, bayeux.CleanChannel(name))
			}
		case faye && m.Value(postponed{}) != nil && resume.SerialOf(m.Message) == 0:
			pretendSubscribed(m)
		}
		return true
	}})
}

// pretendSubscribed also returns the subscribe's position, or the client would take the channel for one that is not durable.
func pretendSubscribed(m *comet.Message) {
	m.Reply.Successful, m.Reply.Error = true, ""
	name := bayeux.CleanChannel(m.Subscription.Text())
	if position := resume.ParseMark(m.ExtField(resume.Ext).Field(name)).Position; position > 0 {
		var marks resume.Marks
		marks.Add(name, resume.Mark{Position: position})
		m.Reply.SetExt(resume.Ext, marks.JSON())
	}
}

// forgetSubscribe reports whether the subscribe was still postponed.
func (p *Policy) forgetSubscribe(all *postponements, name string) bool {
	p.postponing.Lock()
	defer p.postponing.Unlock()
	before := len(all.waiting)
	all.waiting = slices.DeleteFunc(all.waiting, func(one postponement) bool { return one.name == name })
	return len(all.waiting) < before
}

// nextPostponed returns the subscribe to ask about next. If it returns nil, the retries are over.
func (p *Policy) nextPostponed(all *postponements) (next *postponement, overflow bool) {
	p.postponing.Lock()
	defer p.postponing.Unlock()
	all.retrying = len(all.waiting) > 0
	if !all.retrying {
		all.unwatch() // The extension would keep the session from moving.
		return nil, all.overflow
	}
	next = new(all.waiting[0])
	all.waiting = append(all.waiting[1:], *next)
	return next, all.overflow
}

// retrySubscribes asks about the postponed channels in turn, until a new session is of use. Meanwhile the session's other
// channels go on, and so do the messages to its user.
func (p *Policy) retrySubscribes(s *comet.Session, all *postponements, pause time.Duration) {
	p.retries.start(s, pause, func() {
		next, overflow := p.nextPostponed(all)
		var why sessionnote.EndReason
		if next != nil {
			why = p.retrySubscribe(s, all, next)
		} else if overflow {
			why = sessionnote.BackendFailed
		}
		switch {
		case why != sessionnote.None:
			sessionnote.End(s, why)
		case next == nil:
		case pause < longPause:
			p.retrySubscribes(s, all, 2*pause)
		default:
			p.retrySubscribes(s, all, pause)
		}
	})
}

// retrySubscribe returns a reason if the client needs a new session: to subscribe, or for Faye's to learn of a refusal.
func (p *Policy) retrySubscribe(s *comet.Session, all *postponements, one *postponement) sessionnote.EndReason {
	answer := p.cfg.Backend.RetrySubscribe(s, ClaimsOf(s).Text(p.userClaim()), one.channel)
	switch {
	case answer == nil:
		if p.forgetSubscribe(all, one.name) {
			return sessionnote.BackendFailed
		}
	case errors.Is(answer, backend.ErrRefused):
		if p.forgetSubscribe(all, one.name) && s.Attribute(attributeFaye) != nil {
			return sessionnote.Revoked
		}
	case errors.Is(answer, backend.ErrNotFound) && time.Since(one.since) > notFoundTime:
		p.forgetSubscribe(all, one.name)
	}
	return sessionnote.None
}
