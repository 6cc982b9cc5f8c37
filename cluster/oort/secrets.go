package oort

import (
	"crypto/subtle"
	"slices"
	"strings"
)

// ParseSecrets reads [Config.Secret] and [Config.OtherSecrets] from a list with commas. The whole list is
// one of the secrets too, because that is how CometD and earlier releases read the same text.
func ParseSecrets(list string) (secret string, others []string) {
	if !strings.Contains(list, ",") {
		return list, nil
	}
	var all []string
	for part := range strings.SplitSeq(list, ",") {
		if part = strings.TrimSpace(part); part != "" && !slices.Contains(all, part) {
			all = append(all, part)
		}
	}
	all = append(all, list)
	return all[0], all[1:]
}

// accepts reports whether an encoded secret is one of this comet's, in constant time.
func (me *identity) accepts(secret string) bool {
	match := subtle.ConstantTimeCompare([]byte(secret), []byte(me.secret))
	for _, other := range me.others {
		match |= subtle.ConstantTimeCompare([]byte(secret), []byte(other))
	}
	return match == 1
}

// offering returns the identity that shakes hands with the i-th secret, where 0 is Config.Secret.
func (me *identity) offering(i int) *identity {
	with := *me
	if i > 0 {
		with.secret = me.others[i-1]
	}
	return &with
}

// offerNextSecret moves on to the next secret after a refusal. While one is left that the peer has not
// seen, it dials at once and returns true: messages are missed during a pause, and the refusal is no
// failure yet. The lock is held.
func (l *link) offerNextSecret() bool {
	secrets := 1 + len(l.cloud.me.others)
	l.secret = (l.secret + 1) % secrets
	if l.refusals++; l.refusals >= secrets {
		return false
	}
	l.failed = nil
	l.cloud.restart(l)
	return true
}
