package access

import (
	"errors"
	"maps"
	"reflect"
	"time"

	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/backend"
	"github.com/halleycomet/halley/comet/internal/installed"
)

const (
	// deniedOtherUser is a valid token for a session of somebody else, or of a visitor.
	deniedOtherUser denialReason = "other_user"
	// deniedOtherClaims is a valid token with claims that the program's own policy has not seen in the handshake.
	deniedOtherClaims denialReason = "other_claims"
)

// Identify implements [comet.IdentityPolicy].
func (p *Policy) Identify(s *comet.Session) (user string, ends time.Time) {
	who := identityOf(s)
	if who == nil {
		return "", time.Time{}
	}
	if who.byCookie || p.cfg.EndExpired {
		ends = who.ends
	}
	return who.claims.Text(p.userClaim()), ends
}

// RenewToken is a [comet.TokenRenewer]. It takes a valid token for the session's user from the ext of m.
func (p *Policy) RenewToken(s *comet.Session, m *comet.Message, channels []string) (prepared any, d comet.Decision) {
	who, why := p.identifyRenewal(s, m)
	var answers map[string]error
	if why == "" {
		answers = p.askSubscribes(who.claims, channels, m)
	}
	for _, err := range answers {
		// To go on would extend what the backend has not confirmed, and to end the subscription would give up too soon.
		if err != nil && !errors.Is(err, backend.ErrRefused) {
			why = deniedUnavailable
		}
	}
	if why != "" {
		p.stats.renewals.WithLabelValues(string(why)).Inc()
		p.logRefusedToken(s, why)
		return nil, comet.Deny(string(why))
	}
	p.unwatchExpiry(s)
	s.SetAttribute(attribute, &who)
	p.watchExpiry(s)
	if !isLive(s) {
		p.unwatchExpiry(s) // its listener may have seen the old token
	}
	p.stats.renewals.WithLabelValues("ok").Inc()
	return answers, comet.Allow()
}

// identifyRenewal does not look at headers, which on a WebSocket are as old as its upgrade.
func (p *Policy) identifyRenewal(s *comet.Session, m *comet.Message) (identity, denialReason) {
	v, token := p.verifier.Load(), p.findExtToken(m)
	if v == nil || token == "" {
		return identity{}, deniedMissing
	}
	who, why := p.identifyByToken(v, token)
	switch old := ClaimsOf(s); {
	case why != "":
	case old == nil || old.Text(p.userClaim()) != who.claims.Text(p.userClaim()):
		why = deniedOtherUser
	case m.Value(installed.SameClaims{}) != nil && !reflect.DeepEqual(lastingClaims(old), lastingClaims(who.claims)):
		why = deniedOtherClaims
	}
	return who, why
}

// lastingClaims returns the claims without those that differ in every token: the standard's, OpenID Connect's and Entra's.
func lastingClaims(all Claims) Claims {
	lasting := maps.Clone(all)
	for _, name := range []string{"exp", "nbf", "iat", "jti", "at_hash", "uti", "aio", "rh"} {
		delete(lasting, name)
	}
	return lasting
}
