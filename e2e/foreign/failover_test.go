//go:build e2e

package foreign

import (
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

// The clients of a killed server go over to the others, also if only their addresses lead them; the others' clients
// notice nothing.
func TestFailover(t *testing.T) {
	f := failover{kind: peer.NodeServer, net: "38", flags: []string{"--keys", "ip"}}
	f.run(t, (*peer.Server).Kill)
}

// A server that stands still breaks no connection, and is found out by checks. Its clients stay where they went when
// it goes on.
func TestStandstill(t *testing.T) {
	proc.Repeats(t, "TestFailover, and TestStandstillOfComet of package e2e")
	failover{kind: peer.NodeServer, net: "43"}.standstill(t)
}

func (f failover) standstill(t *testing.T) (slowest time.Duration) {
	t.Helper()
	var frozen *peer.Server
	all, slowest := f.run(t, func(dead *peer.Server) { frozen = dead; dead.Freeze() })
	frozen.Signal(syscall.SIGCONT)
	talk(t, all, "after it goes on")
	for _, c := range all {
		if n := c.Times("handshake"); n > 2 {
			t.Errorf("%s made %d handshakes", c.Name, n)
		}
	}
	return slowest
}

// failover is a fleet, of which one server fails.
type failover struct {
	kind, net string
	flags     []string
}

// run has a server fail, and wants each of its clients to have a new session. It returns how long the last took.
func (f failover) run(t *testing.T, fail func(*peer.Server)) (all []*peer.Client, slowest time.Duration) {
	t.Helper()
	servers, b := fleet(t, f.kind, 3, f.flags...)
	began := counters(servers)
	all = clients(t, b.URL(), f.net, 6)
	talk(t, all, "before")
	dead := servers[0]
	for i, s := range servers {
		// One that holds clients of this test, not only the balancer's first one.
		if s.Counters().Handshakes > began[i].Handshakes {
			dead = s
			break
		}
	}
	var alive []*peer.Server
	for _, s := range servers {
		if s != dead {
			alive = append(alive, s)
		}
	}
	before := counters(alive)
	marks := make([]int, len(all))
	for i, c := range all {
		marks[i] = c.Mark()
	}
	failed := time.Now()
	fail(dead)
	// Each client is either untouched or has a new session: it hears itself again.
	talkAgain(t, all)
	moved := 0
	for i, c := range all {
		switch n := c.Times("handshake"); n {
		case 1:
		case 2:
			moved++
			again := time.UnixMilli(c.Handshaken(0, marks[i]).At)
			t.Logf("%s: new session after %v", c.Name, again.Sub(failed).Round(time.Millisecond))
			slowest = max(slowest, again.Sub(failed))
		default:
			t.Errorf("%s made %d handshakes", c.Name, n)
		}
	}
	made, _, _ := tally(alive, before)
	if moved == 0 || made != moved {
		t.Errorf("%d clients moved, the others saw %d handshakes", moved, made)
	}
	return all, slowest
}
