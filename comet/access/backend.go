package access

import (
	"cmp"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/backend"
)

// maxCookie is what browsers keep at most, in bytes.
const maxCookie = 4096

// Names of session attributes, whose value is true.
const (
	attributeFaye   = "halley.access.faye"   // the client is Faye's
	attributeEnding = "halley.access.ending" // a subscribe has found the backend unavailable
)

// identifyByCookie asks the backend about the cookie of a handshake.
func (p *Policy) identifyByCookie(m *comet.Message) (identity, Denial) {
	name := p.cfg.Backend.Cookie()
	switch cookie := m.Cookie(name); {
	case name == "" || cookie == "":
		return identity{}, DeniedMissing
	case !m.OriginChecked():
		return identity{}, DeniedOrigin
	case len(cookie) > maxCookie:
		return identity{}, DeniedTooLong
	}
	who, err := p.cfg.Backend.Identify(m)
	switch {
	case errors.Is(err, backend.ErrRefused):
		return identity{}, DeniedCookie
	case err != nil:
		return identity{}, DeniedUnavailable
	case who.User == "":
		return identity{}, DeniedMissing
	}
	claims, err := decodeClaims([]byte(cmp.Or(who.Claims, "{}")))
	if err != nil {
		return identity{}, DeniedMalformed
	}
	claims["sub"], claims[p.userClaim()] = who.User, who.User
	return identity{claims, time.Now().Add(who.Lifetime)}, ""
}

func (p *Policy) userClaim() string { return cmp.Or(p.cfg.UserClaim, "sub") }

// askBackend returns nil if the backend allows a subscribe or publish.
func (p *Policy) askBackend(op Operation, s *comet.Session, channel string, m *comet.Message) error {
	user := ClaimsOf(s).Text(p.userClaim())
	if op == Publish {
		return p.cfg.Backend.MayPublish(m, user, channel)
	}
	if s.Attribute(attributeEnding) == nil {
		err := p.cfg.Backend.MaySubscribe(m, user, channel)
		if err == nil || errors.Is(err, backend.ErrRefused) {
			return err
		}
		endSoon(s)
	}
	m.SetValue(postponed{}, true)
	return errPostponed
}

var errPostponed = errors.New("the subscribe has to wait for the next session")

// postponed is the key that marks such a subscribe.
type postponed struct{}

// endSoon ends a session after a pause. No client repeats a refused subscribe, but all subscribe again in a new session.
// The pause paces them, and lets the subscribes that are on their way still find this one.
func endSoon(s *comet.Session) {
	s.SetAttribute(attributeEnding, true)
	time.AfterFunc(retryPause(), s.Expire)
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

// comeAgain tells a client to repeat its handshake after a pause.
func comeAgain(handshake *comet.Message, why Denial) comet.Decision {
	advice := &bayeux.Advice{Reconnect: bayeux.ReconnectHandshake, Interval: retryPause(), Timeout: -1}
	if bayeux.IsFaye(handshake.Message) {
		// It tries again by itself. The advice to handshake would make it lose its first subscription.
		advice.Reconnect = bayeux.ReconnectRetry
	}
	return comet.Decision{Reason: string(why), Advice: advice}
}

// retryPause is random, so that clients that have failed together do not return together.
func retryPause() time.Duration { return 2*time.Second + rand.N(3*time.Second) }
