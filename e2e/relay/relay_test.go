//go:build e2e

// Package relay tests that what works with a real server directly also works through the balancer. It sends the same
// exchanges both ways to Jetty, Tomcat, Node and nginx, and compares what the client and the application receive.
// testdata/clients/relay has the servers.
package relay

import (
	"flag"
	"sync"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestMain(m *testing.M) {
	flag.StringVar(&proc.Prebuilt, "programs", "", "a folder with the balancer to test, such as a release's")
	testenv.SideBySide()
	proc.MainWithSlots(m)
}

func TestSameAsDirect(t *testing.T) {
	for _, name := range []string{jetty, tomcat, node, nginx} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startServer(t, name)
			routes := startBalancers(t, s)
			compareExchanges(t, s, routes)
			t.Run("killed", func(t *testing.T) { compareKill(t, s, routes) })
		})
	}
}

// compareExchanges runs all exchanges side by side, because the slow ones mostly wait.
func compareExchanges(t *testing.T, s *server, routes []route) {
	all := exchanges(s.name)
	group := proc.NewGroup(t, len(routes)*len(all))
	defer group.Wait()
	for _, r := range routes {
		for _, e := range all {
			group.Run(r.name+"/"+e.name, func(t *testing.T) {
				for range 1 + e.repeats {
					direct := e.run(dial(t, s, r.direct, r.tls))
					relayed := e.run(dial(t, s, r.balancer, r.tls))
					compare(t, e, direct, relayed)
				}
			})
		}
	}
}

// compareKill begins a stream on every route, and kills the server when each client has the first part.
func compareKill(t *testing.T, s *server, routes []route) {
	var begun sync.WaitGroup
	checks := map[string]func(*testing.T){}
	for _, r := range routes {
		for _, e := range killedExchanges() {
			direct := dial(t, s, r.direct, r.tls)
			relayed := dial(t, s, r.balancer, r.tls)
			for _, c := range []*client{direct, relayed} {
				begun.Go(func() {
					e.play(c, e.request)
					s.await(c.id, e.receipt) // The kill must not overtake the application's report.
				})
			}
			checks[r.name+"/"+e.name] = func(t *testing.T) {
				direct.readRest()
				relayed.readRest()
				compare(t, e, direct.finish(e.receipt), relayed.finish(e.receipt))
			}
		}
	}
	begun.Wait()
	s.front.Kill()
	for name, check := range checks {
		t.Run(name, check)
	}
}
