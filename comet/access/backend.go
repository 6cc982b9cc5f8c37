package access

import (
	"cmp"
	"errors"
	"math/rand/v2"
	"time"
	"unicode/utf8"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/backend"
)

const (
	// maxCookie is what browsers keep at most, in bytes. maxLogin is for all parts of one that is split.
	maxCookie, maxLogin = 4096, 8 * 4096
	// A login ends early by up to 1/lifetimeSpread of its lifetime, so that those that began together do not end together.
	lifetimeSpread = 5
)

// deniedOutdated is no refusal: the cookie is that of an old upgrade, and the client is asked for its current one.
const deniedOutdated Denial = "outdated"

// Names of session attributes, whose value is true.
const (
	attributeFaye   = "halley.access.faye"   // the client is Faye's
	attributeEnding = "halley.access.ending" // a subscribe has found the backend unavailable
)

// identifyByCookie asks the backend about the cookie of a handshake.
func (p *Policy) identifyByCookie(m *comet.Message) (identity, Denial) {
	sent, current := m.HeadersSent()
	switch login := p.cfg.Backend.LoginOf(m); {
	case login.Header == "":
		return identity{}, DeniedMissing
	case !m.OriginChecked():
		return identity{}, DeniedOrigin
	case !current:
		return identity{}, deniedOutdated
	case len(login.Cookie) > maxCookie || len(login.Header) > maxLogin:
		return identity{}, DeniedTooLong
	case !utf8.ValidString(login.Header): // JSON would make another cookie of it
		return identity{}, DeniedMalformed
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
	return identity{claims: claims, ends: sent.Add(who.Lifetime - rand.N(who.Lifetime/lifetimeSpread)), byCookie: true}, ""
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
