package access

import (
	"slices"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet"
)

// applyPublishFields applies limit and sender of the rules whose decision on a publish is why: Granted, or AskBackend.
// It comes before the question to the backend, which the limit protects too.
func (p *Policy) applyPublishFields(r *Rules, why Reason, s *comet.Session, channel string, m *comet.Message) bayeux.Error {
	claims := ClaimsOf(s)
	var granting []*Rule
	for _, i := range r.index.findInOrder(channel) {
		if rule := &r.rules[i]; rule.decide(Publish, channel, claims) == why {
			granting = append(granting, rule)
		}
	}
	user := claims.Text(p.userClaim())
	if bad := p.countPublish(granting, publisherOf(s, user), int64(len(m.Raw))); bad != "" {
		p.stats.forbidden.WithLabelValues(string(Publish), string(OverLimit)).Inc()
		p.logLimitedPublish(s, channel, bad)
		return bad
	}
	if user != "" && slices.ContainsFunc(granting, func(rule *Rule) bool { return rule.Sender }) {
		m.SetSender(user)
	}
	return ""
}

// countPublish counts a message for the first rule that has room. Rules only grant, so one without a limit lifts the others'.
func (p *Policy) countPublish(granting []*Rule, publisher string, size int64) bayeux.Error {
	if slices.ContainsFunc(granting, func(rule *Rule) bool { return rule.Limit == Limit{} }) {
		return ""
	}
	bad := bayeux.ErrorPublishSize
	for _, rule := range granting {
		if p.buckets.takeMessage(rule, publisher, size, time.Now()) {
			return ""
		}
		if rule.Limit.admitsSize(size) {
			bad = bayeux.ErrorPublishLimit
		}
	}
	return bad
}

// publisherOf returns whose limit a session uses.
func publisherOf(s *comet.Session, user string) string {
	if user != "" {
		return "user " + user
	}
	addr := s.ClientAddr()
	if network, err := addr.Prefix(64); err == nil { // one IPv6 client has all of these
		return network.String()
	}
	return addr.String()
}
