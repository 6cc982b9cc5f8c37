package comet

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"

	"github.com/halleycomet/halley/comet/internal/installed"
)

// This file combines the policies of package access with the program's own, so that all must allow an operation.

// installedPolicy checks tokens and channel rules.
type installedPolicy interface {
	MovePolicy
	IdentityPolicy
	BatchPolicy
	RenewToken(s *Session, m *Message, channels []string) (prepared any, d Decision)
}

// policies has what [Server.SetPolicy] and [Server.SetTokenRenewer] were given.
type policies struct {
	installed []installedPolicy
	own       SecurityPolicy
	renewer   *TokenRenewer // nil unless the program has set one, which may itself be nil
}

func (all *policies) set(p SecurityPolicy) {
	if checks, ok := p.(installedPolicy); ok && installed.Is(p) {
		all.installed = append(all.notEmbeddedIn(p), checks)
	} else {
		all.own, all.renewer = p, nil
	}
}

// notEmbeddedIn returns the installed policies except the one that p embeds. p calls that one itself, and a second call would
// count each publish twice.
func (all *policies) notEmbeddedIn(p SecurityPolicy) []installedPolicy {
	isEmbedded := func(other installedPolicy) bool { return installed.MarkOf(other) == installed.MarkOf(p) }
	return slices.DeleteFunc(slices.Clone(all.installed), isEmbedded)
}

// combine returns the policy that allows what all allow, and what decides on new tokens. Either may be nil.
func (all *policies) combine() (policy SecurityPolicy, renewer TokenRenewer) {
	inForce := all.notEmbeddedIn(all.own)
	policy = all.own
	for _, checks := range slices.Backward(inForce) {
		if policy == nil {
			policy = checks
		} else {
			policy = policyPair{checks, policy}
		}
	}
	switch {
	case all.renewer != nil:
		renewer = *all.renewer
	case len(inForce) != 1 || installed.MarkOf(all.own) != nil: // A token would get past the checks of another access policy.
	case all.own == nil:
		renewer = inForce[0].RenewToken
	default:
		renewer = policyPair{inForce[0], all.own}.renewToken
	}
	return policy, renewer
}

// preventsMoves reports whether the program's policy keeps all sessions from moving.
func (all *policies) preventsMoves() bool {
	_, canMove := all.own.(MovePolicy)
	return all.own != nil && !canMove
}

// policyPair allows what both of its policies allow.
type policyPair struct {
	checks installedPolicy
	other  SecurityPolicy
}

// CanHandshake asks the other policy last, so that it can read the claims.
func (p policyPair) CanHandshake(s *Session, m *Message) Decision {
	if d := p.checks.CanHandshake(s, m); !d.Allowed {
		return d
	}
	return p.other.CanHandshake(s, m)
}

func (p policyPair) CanCreate(s *Session, channel string, m *Message) Decision {
	return p.askBoth(SecurityPolicy.CanCreate, s, channel, m)
}

func (p policyPair) CanSubscribe(s *Session, channel string, m *Message) Decision {
	return p.askBoth(SecurityPolicy.CanSubscribe, s, channel, m)
}

func (p policyPair) CanPublish(s *Session, channel string, m *Message) Decision {
	return p.askBoth(SecurityPolicy.CanPublish, s, channel, m)
}

// askBoth asks the other policy first, because the rules count publishes and may postpone subscribes.
func (p policyPair) askBoth(ask func(SecurityPolicy, *Session, string, *Message) Decision, s *Session, channel string, m *Message) Decision {
	whole := m.prepared
	defer func() { m.prepared = whole }()
	parts, ok := whole.(preparedPair)
	if !ok { // It comes from the program's TokenRenewer.
		parts = preparedPair{whole, whole}
	}
	m.prepared = parts.other
	if d := ask(p.other, s, channel, m); !d.Allowed {
		return d
	}
	m.prepared = parts.checks
	return ask(p.checks, s, channel, m)
}

// preparedPair has what each policy of a pair has prepared, so that each finds its own in [Message.Prepared].
type preparedPair struct{ checks, other any }

func (p policyPair) PrepareSubscribes(s *Session, channels []string, m *Message) any {
	parts := preparedPair{checks: p.checks.PrepareSubscribes(s, channels, m)}
	if other, ok := p.other.(BatchPolicy); ok {
		parts.other = other.PrepareSubscribes(s, channels, m)
	}
	return parts
}

// renewToken takes only the claims that the other policy has seen in CanHandshake, which is not called again.
// CanHandshake expects a new session.
func (p policyPair) renewToken(s *Session, m *Message, channels []string) (any, Decision) {
	m.SetValue(installed.SameClaims{}, true)
	prepared, d := p.checks.RenewToken(s, m, channels)
	return preparedPair{checks: prepared}, d
}

// Identify prefers the user of the token, and returns the earlier end.
func (p policyPair) Identify(s *Session) (user string, ends time.Time) {
	user, ends = p.checks.Identify(s)
	if other, ok := p.other.(IdentityPolicy); ok {
		otherUser, otherEnds := other.Identify(s)
		user = cmp.Or(user, otherUser)
		if ends.IsZero() || (!otherEnds.IsZero() && otherEnds.Before(ends)) {
			ends = otherEnds
		}
	}
	return user, ends
}

func (p policyPair) SaveLogin(s *Session) (login string, ok bool) {
	other, canMove := p.other.(MovePolicy)
	if !canMove {
		return "", false
	}
	first, isSaved := p.checks.SaveLogin(s)
	second, isOtherSaved := other.SaveLogin(s)
	text, err := json.Marshal([]string{first, second})
	return string(text), isSaved && isOtherSaved && err == nil
}

func (p policyPair) RestoreLogin(s *Session, login string) bool {
	other, canMove := p.other.(MovePolicy)
	var logins []string
	isPair := json.Unmarshal([]byte(login), &logins) == nil && len(logins) == 2
	return canMove && isPair && p.checks.RestoreLogin(s, logins[0]) && other.RestoreLogin(s, logins[1])
}
