package access

import (
	"fmt"
	"hash/maphash"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet"
)

// Limit is how much each user may publish at one comet, on all channels of a rule together. All of it may be used at
// once, and it comes back evenly. Clients without a user share the limit of their address. The zero value is no limit.
type Limit struct {
	// Messages is the number of publishes. 0: any.
	Messages int64
	// Bytes is the size of their Bayeux messages in all. 0: any.
	Bytes int64
	// Per is the time in which they come back, from a second to a day.
	Per time.Duration
}

func (l Limit) check(bad func(string, ...any)) {
	if l.Messages < 0 || l.Bytes < 0 || (l.Messages == 0 && l.Bytes == 0) {
		bad("limit: needs messages or bytes, each a whole number above 0, as in {messages: 20, bytes: 20KB, per: 10s}")
	}
	if !isLimitPeriod(l.Per) {
		bad("limit: per: must be %s", limitPeriods)
	}
}

// limitPeriods describes what isLimitPeriod accepts.
const limitPeriods = "a time from 1s to 24h, such as 10s or 1d"

func isLimitPeriod(d time.Duration) bool { return d >= time.Second && d <= 24*time.Hour }

// refillTime returns how long n of a whole amount take to come back.
func (l Limit) refillTime(n, whole int64) time.Duration {
	if whole == 0 {
		return 0
	}
	return time.Duration(float64(l.Per) * float64(n) / float64(whole))
}

// admitsSize reports whether a message of this size can ever pass.
func (l Limit) admitsSize(size int64) bool { return l.Bytes == 0 || size <= l.Bytes }

// limitKey names a rule's counts. It leaves out the rule's place and amounts, so that they outlast such changes of the file.
func (r *Rule) limitKey() string {
	return fmt.Sprintf("%q %s %v %v", r.Channel, r.effectiveWho(), r.Claims, r.Limit.Per)
}

// maxBuckets bounds the memory of all limits. Beyond it, whoever has been quiet the longest begins afresh.
const maxBuckets = 100_000

// bucket has the times at which a publisher's messages and bytes will all have come back.
type bucket struct{ messages, bytes time.Time }

// buckets has a token bucket for each rule and publisher, under a hash, since names may be long.
type buckets struct {
	seed maphash.Seed

	mu     sync.Mutex // a leaf
	recent *simplelru.LRU[uint64, bucket]
}

func newBuckets() *buckets {
	recent, _ := simplelru.NewLRU[uint64, bucket](maxBuckets, nil) // fails only for a size below 1
	return &buckets{seed: maphash.MakeSeed(), recent: recent}
}

// takeMessage counts a message against the limit of a rule. If there is no room, it counts nothing and returns false.
func (b *buckets) takeMessage(rule *Rule, publisher string, size int64, now time.Time) bool {
	l, key := rule.Limit, maphash.Comparable(b.seed, [2]string{rule.key, publisher})
	if !l.admitsSize(size) {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	used, _ := b.recent.Get(key)
	messages := max(0, used.messages.Sub(now)) + l.refillTime(1, l.Messages)
	bytes := max(0, used.bytes.Sub(now)) + l.refillTime(size, l.Bytes)
	if max(messages, bytes) > l.Per {
		return false
	}
	b.recent.Add(key, bucket{now.Add(messages), now.Add(bytes)})
	b.dropRefilledLocked(now)
	return true
}

// dropRefilledLocked forgets a few buckets that are as good as new; more than a publish adds, so the memory comes back.
func (b *buckets) dropRefilledLocked(now time.Time) {
	for range 2 {
		if _, oldest, ok := b.recent.GetOldest(); ok && now.After(oldest.messages) && now.After(oldest.bytes) {
			b.recent.RemoveOldest()
		}
	}
}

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
