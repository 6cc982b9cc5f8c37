package simcloud_test

import (
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/simcloud"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/endpoint"
)

// The address of a killed comet passes to a web application, whose request for a login would pass a health check.
func TestStrangerAtADeadCometsAddressGetsNoUsers(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	for name, vacancy := range map[string]time.Duration{"at once": 100 * time.Millisecond, "later": 10 * time.Second} {
		t.Run(name, func(t *testing.T) {
			simcloud.Test(t, func(c *simcloud.Cloud) {
				comets := c.AddComets(2)
				balancer := c.AddBalancer()
				c.AddClients(6, "/chat")
				comets[0].Kill()
				c.Until("the comet is down", func() bool { return !balancer.Lives(comets[0]) })
				time.Sleep(vacancy)

				var fromUsers atomic.Int64
				stranger := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					if r.UserAgent() != endpoint.CheckAgent && r.Header.Get("X-Forwarded-For") != "" {
						fromUsers.Add(1)
					}
					w.WriteHeader(http.StatusUnauthorized)
				})}
				ln, err := c.Network.Host(comets[0].Name()).Listen(comets[0].Addr(simcloud.BayeuxPort))
				if err != nil {
					c.Fatal(err)
				}
				go stranger.Serve(ln)
				defer stranger.Close()
				time.Sleep(30 * time.Second)
				c.AddClients(6, "/chat")
				c.CheckDelivery("/chat")
				comets[1].Kill() // it is no last resort either
				time.Sleep(30 * time.Second)
				if got := balancer.StatusOf(comets[0]); fromUsers.Load() > 0 || got.Reason != "unidentified" {
					c.Errorf("the stranger got %d requests of users, and the comet is %s (%s)", fromUsers.Load(), got.State, got.Reason)
				}
			})
		})
	}
}
