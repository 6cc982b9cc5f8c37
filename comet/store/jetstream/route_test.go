package jetstream

import (
	"errors"
	"slices"
	"testing"

	"github.com/halleycomet/halley/internal/store/natslog"
	"github.com/halleycomet/halley/internal/test/storetest"
)

// The configured store may be open again with an earlier copy of the log, or with a new log.
func TestCometReturnsToItsConfiguredStoreOnlyIfItsLogIsThere(t *testing.T) {
	t.Parallel()
	cfg := embedded(t)
	home := open(t, cfg)
	span, away := storetest.Span(t, home), errors.New("the new store is away")
	mustReturn := func(when string, failure error, want bool) {
		t.Helper()
		s := must(New(cfg))
		s.route = route{address: natslog.Address{URLs: []string{"nats://new"}}, movedTo: "nats://new"}
		s.noteIssued(span.End + 1)
		if got := s.reroute(t.Context(), failure, 0); got != want || s.route.isAlone() != want {
			t.Errorf("%s: got the route %+v (changed: %t); want a return: %t", when, s.route, got, want)
		}
	}
	mustReturn("the new store is away", away, false)
	mustReturn("the log has moved to another directory", natslog.MovedError{Log: "another", To: "/other"}, false)
	mustReturn("the log has moved back", natslog.MovedError{Log: span.Log, To: "/store"}, true)
}

func TestCometFollowsOnlyToAStoreThatNeedsNothingButTheSecrets(t *testing.T) {
	t.Parallel()
	home := remote("nats://old/shop").address()
	for urls, want := range map[string]bool{
		"nats://a/shop,nats://b/shop": true, "nats://a/other": false, "nats://CREDENTIALS@a/shop": false, "/var/lib/store": false,
	} {
		if next, err := home.Follow(urls); (err == nil) != want || !slices.Equal(next.Secrets, secrets) {
			t.Errorf("%s: got %+v and the error %v; want the secrets, and a success: %t", urls, next, err, want)
		}
	}
}
