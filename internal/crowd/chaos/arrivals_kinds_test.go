package chaos

import (
	"testing"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/crowd/crowdtest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// The kind of a real client has no transport, so no new client may be given it. The command is never started.
func TestArrivalsBesideARealClientUseTheChosenTransport(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		server := crowdtest.New(t)
		server.Refuse = func(_ string, _ int, m *bayeux.Message) string {
			if m.Channel == bayeux.MetaConnect && m.ConnectionType != "websocket" {
				t.Errorf("got a connect over %q, want a WebSocket", m.ConnectionType)
			}
			return ""
		}
		cfg := quickConfig(server.URL)
		cfg.Transport = crowd.WebSocket
		cfg.Arrivals = 20
		cfg.SubscribeWith = []string{"cat"}
		ctx := testenv.Context(t)
		r, err := newRun(ctx, ctx, cfg)
		if err != nil {
			t.Fatal(err)
		}
		r.tally.markStart(0)
		r.scheduleMessages(0)
		r.runArrivals(ctx, ctx, 0)
		if len(r.arrivalFailures) > 0 {
			t.Errorf("got the failures %v, want none", r.arrivalFailures)
		}
	})
}
