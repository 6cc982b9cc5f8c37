//go:build e2e && full

package combinations

import (
	"context"
	"os/exec"
	"time"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

const (
	// drainLimit allows for the 10 seconds that a drain waits after the last poll, and for a busy machine.
	// It is below the default drain-time, at which the balancer would force the remaining clients away.
	drainLimit = 45 * time.Second
	errorTime  = 2 * time.Second
)

// event is something that happens to a site.
type event struct {
	name string
	// cause returns when the event is over.
	cause func()
	// leaving is the server that is killed or drained, and returning the one that comes back. Both may be nil.
	leaving, returning *server
	isHandover         bool
}

// events returns what happens to the site, in order. Each server that leaves also returns, so that later events meet users
// who are no longer at their first server.
func (s *site) events() []event {
	first, second, third := s.servers[0], s.servers[1], s.servers[2]
	all := []event{
		{name: "the kill", leaving: first, cause: func() { s.kill(first) }},
		{name: "the restart", returning: first, cause: func() { s.restart(first) }},
		{name: "the drain", leaving: second, cause: func() { s.command("drain", "--wait", second.id()) }},
		{name: "the undrain", returning: second, cause: func() { s.undrain(second) }},
		{name: "the handover", isHandover: true, cause: s.handOver},
	}
	if s.server == comets {
		return all // A comet has no application that could fail.
	}
	return append(all, event{name: "the errors", cause: func() { s.fail(third) }})
}

func (s *site) kill(one *server) {
	one.process.Load().Kill()
	s.balancer.Drops(one.id())
}

func (s *site) restart(one *server) {
	s.start(one)
	s.balancer.Takes(one.id())
}

func (s *site) undrain(one *server) {
	s.command("undrain", one.id())
	s.balancer.Takes(one.id())
}

func (s *site) handOver() {
	old := s.balancer
	s.startBalancer()
	if status := old.Wait(proc.Patience); status != 0 {
		s.t.Errorf("got exit status %d from the old balancer, want 0", status)
	}
}

// fail has a server respond to all new requests with status 500 for a while, also to the health checks.
func (s *site) fail(one *server) {
	s.must(one.process.Load().Send(`{"cmd":"fail"}`))
	time.Sleep(errorTime)
	s.must(one.process.Load().Send(`{"cmd":"recover"}`))
	s.balancer.Takes(one.id())
}

// command runs a command of the balancer, which must succeed within the time of a drain.
func (s *site) command(args ...string) {
	ctx, cancel := context.WithTimeout(s.t.Context(), drainLimit)
	defer cancel()
	cmd := exec.CommandContext(ctx, proc.Program(s.t, "balancer"), append(args, "--admin", s.balancer.Admin)...)
	cmd.Env = []string{} // The test's own HALLEY_ variables are no settings.
	if out, err := cmd.CombinedOutput(); err != nil {
		s.t.Errorf("balancer %v: got %v, want success within %v; it printed:\n%s", args, err, drainLimit, out)
	}
}
