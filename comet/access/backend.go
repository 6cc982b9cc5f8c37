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
	// blockedPause is added to the pause after deniedBlocked, which may be meant for good.
	blockedPause = 7 * time.Second
)

// deniedOutdated is no refusal: the upgrade is old, and the client is asked for its current cookie.
const deniedOutdated denialReason = "outdated"

// deniedBlocked is counted as deniedUnavailable: a page has come in the backend's place.
const deniedBlocked denialReason = "blocked"

// identifyByCookie asks the backend about the cookie of a handshake.
func (p *Policy) identifyByCookie(m *comet.Message) (identity, denialReason) {
	sent, current := m.HeadersSent()
	login := p.cfg.Backend.LoginOf(m)
	acceptsCookie := p.cfg.Backend.Cookie() != "" && m.OriginChecked()
	switch {
	case acceptsCookie && !current: // even without a cookie, because the user may have logged in since
		return identity{}, deniedOutdated
	case login.Header == "":
		return identity{}, deniedMissing
	case !m.OriginChecked():
		return identity{}, deniedOrigin
	case len(login.Cookie) > maxCookie || len(login.Header) > maxLogin:
		return identity{}, deniedTooLong
	case !utf8.ValidString(login.Header): // JSON would make another cookie of it
		return identity{}, deniedMalformed
	}
	who, err := p.cfg.Backend.Identify(m)
	switch {
	case errors.Is(err, backend.ErrRefused) && login.Cookie == "": // the backend may read nothing else
		return identity{}, deniedMissing
	case errors.Is(err, backend.ErrRefused):
		return identity{}, deniedCookie
	case errors.Is(err, backend.ErrBlocked):
		return identity{}, deniedBlocked
	case err != nil:
		return identity{}, deniedUnavailable
	case who.User == "":
		return identity{}, deniedMissing
	}
	claims, err := decodeClaims([]byte(cmp.Or(who.Claims, "{}")))
	if err != nil {
		return identity{}, deniedMalformed
	}
	claims["sub"], claims[p.userClaim()] = who.User, who.User
	ends := sent.Add(who.Lifetime - rand.N(who.Lifetime/lifetimeSpread))
	if !ends.After(time.Now()) {
		p.logEndedLogin(claims, who.Lifetime, time.Since(sent))
		return identity{}, deniedUnavailable
	}
	return identity{claims: claims, ends: ends, byCookie: true}, ""
}

func (p *Policy) userClaim() string { return cmp.Or(p.cfg.UserClaim, "sub") }

// askBackend returns nil if the backend allows a subscribe or publish.
func (p *Policy) askBackend(op Operation, s *comet.Session, channel string, m *comet.Message) error {
	user := ClaimsOf(s).Text(p.userClaim())
	if op == Publish {
		return p.cfg.Backend.MayPublish(m, user, channel)
	}
	return p.askSubscribe(s, user, channel, m)
}

// retryDecision tells a client to repeat its handshake after a pause.
func retryDecision(handshake *comet.Message, why denialReason, pause time.Duration) comet.Decision {
	advice := &bayeux.Advice{Reconnect: bayeux.ReconnectHandshake, Interval: pause, Timeout: -1}
	if bayeux.IsFaye(handshake.Message) {
		// It tries again by itself. The advice to handshake would make it lose its first subscription.
		advice.Reconnect = bayeux.ReconnectRetry
	}
	return comet.Decision{Reason: string(why), Advice: advice}
}

// retryPause is random, so that clients that have failed together do not return together.
func retryPause() time.Duration { return 2*time.Second + rand.N(3*time.Second) }
