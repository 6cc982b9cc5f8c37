//go:build e2e

package moves

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/crowd/chaos"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// publishers are in a crowd, beside its clients.
const publishers = 4

// crowd has clients with WebSockets use the cloud while something happens to it, until end is called and they are all
// back. Each has an address of its own.
func (s *scene) crowd(clients int, does chaos.Act) (end func(), report <-chan *chaos.Report) {
	s.Helper()
	cfg := chaos.DefaultConfig()
	cfg.Arrivals = 0 // the tests count sessions and refusals at the servers
	cfg.URL, cfg.Transport, cfg.Clients = s.front.URL(), crowd.WebSocket, clients
	cfg.Rooms, cfg.Publishers, cfg.Rate = publishers, publishers, 5*publishers
	cfg.Settle, cfg.Grace, cfg.Duration = 500*time.Millisecond, testenv.Bound(20*time.Second), 5*time.Minute
	cfg.Plan = []chaos.Planned{{Act: does}}
	cfg.Log = func(line string) { s.Log(line) }
	ctx, cancel := context.WithCancel(s.Context())
	out := make(chan *chaos.Report, 1)
	s.others.Go(func() {
		defer close(out)
		r, err := chaos.Run(ctx, cfg)
		if err != nil {
			s.Error(err)
			r = &chaos.Report{}
		}
		out <- r
	})
	return sync.OnceFunc(cancel), out
}

// unclosed wants that no socket of a crowd was closed.
func (s *scene) unclosed(r *chaos.Report) {
	s.Helper()
	for why, times := range r.Troubles {
		if !strings.HasPrefix(why, "refused: 402:") {
			s.Errorf("%d times a client's connection ended: %s", times, why)
		}
	}
	for _, reason := range []string{"stopping", "draining", "comet_down", "client_stuck", "comet_stuck", "refused", "silent", "outdated"} {
		if n := s.front.Counter("halley_balancer_tunnels_closed_total", fmt.Sprintf("reason=%q", reason)); n > 0 {
			s.Errorf("the balancer has closed %v WebSockets: %s", n, reason)
		}
	}
}
