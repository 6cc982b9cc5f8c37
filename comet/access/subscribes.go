package access

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/backend"
)

// No client repeats a subscribe that has failed, but all subscribe again in a new session. So a subscribe without a
// clear answer is postponed: its session ends as soon as the backend has one.

// Names of session attributes.
const (
	attributeFaye      = "halley.access.faye"      // true if the client is Faye's
	attributePostponed = "halley.access.postponed" // the channels of its postponed subscribes, a []string
)

const (
	// maxPostponed is how many of a session's channels the backend is asked about again.
	maxPostponed = 16
	// longPause is the pause between such questions beyond which it no longer doubles.
	longPause = 8 * time.Second
)

// postponed is the key that marks such a subscribe.
type postponed struct{}

// PrepareSubscribes implements [comet.BatchPolicy]: it asks the backend about several channels at a time.
func (p *Policy) PrepareSubscribes(s *comet.Session, channels []string, m *comet.Message) any {
	r, claims := p.rules.Load(), ClaimsOf(s)
	if r == nil || p.cfg.Backend == nil || s.Local() {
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
	if !isFinal(err) {
		m.SetValue(postponed{}, true)
		p.postpone(s, channel)
	}
	return err
}

// isFinal reports whether asking again would be of no use.
func isFinal(answer error) bool {
	return answer == nil || errors.Is(answer, backend.ErrRefused) || errors.Is(answer, backend.ErrNotFound)
}

func (p *Policy) postpone(s *comet.Session, channel string) {
	p.postponing.Lock()
	defer p.postponing.Unlock()
	channels, _ := s.Attribute(attributePostponed).([]string)
	if len(channels) < maxPostponed && !slices.Contains(channels, channel) {
		s.SetAttribute(attributePostponed, append(channels, strings.Clone(channel)))
	}
	if len(channels) > 0 {
		return
	}
	p.retrySubscribes(s, 0, retryPause())
	if s.Attribute(attributeFaye) == nil {
		return
	}
	// Faye's client would forget the channel, so it is told that it has subscribed.
	s.AddExtension(comet.Extension{Reply: func(m *comet.Message) bool {
		if m.Value(postponed{}) != nil {
			m.Reply.Successful, m.Reply.Error = true, ""
		}
		return true
	}})
}

// retrySubscribes asks about the postponed channels in turn, and ends the session at the first final answer. Until
// then its other channels go on, and so do the messages to its user.
func (p *Policy) retrySubscribes(s *comet.Session, turn int, pause time.Duration) {
	p.retries.start(s, pause, func() {
		channels, _ := s.Attribute(attributePostponed).([]string)
		answer := p.cfg.Backend.RetrySubscribe(s, ClaimsOf(s).Text(p.userClaim()), channels[turn%len(channels)])
		switch {
		case isFinal(answer):
			s.Expire()
		case pause < longPause:
			p.retrySubscribes(s, turn+1, 2*pause)
		default:
			p.retrySubscribes(s, turn+1, pause)
		}
	})
}
