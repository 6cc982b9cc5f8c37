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

// secretDigests returns the encoded secrets in the order in which they are offered.
func (i *identity) secretDigests() []string {
	return slices.Concat([]string{i.secret}, i.otherSecrets, i.sha1Secrets)
}

// acceptsSecret reports whether an encoded secret is one of this comet's, in constant time.
func (i *identity) acceptsSecret(secret string) bool {
	match := 0
	for _, digest := range i.secretDigests() {
		match |= subtle.ConstantTimeCompare([]byte(secret), []byte(digest))
	}
	return match == 1
}

// withSecret returns a copy of the identity that offers the digest with this index.
func (i *identity) withSecret(index int) *identity {
	with := *i
	with.secret = i.secretDigests()[index]
	return &with
}

// offerNextSecret moves on to the next secret after a refusal. While one is left that the peer has not
// seen, it dials at once and returns true: messages are missed during a pause, and the refusal is no
// failure yet. The lock is held.
func (l *link) offerNextSecret() bool {
	secrets := 1 + len(l.cloud.self.otherSecrets)
	if l.gossip == gossipNone { // a comet that gossips is Halley's, and needs no SHA-1
		secrets += len(l.cloud.self.sha1Secrets)
	}
	l.secretIndex = (l.secretIndex + 1) % secrets
	if l.refusals++; l.refusals >= secrets {
		return false
	}
	l.lastErr = nil
	l.cloud.restartLink(l)
	return true
}
