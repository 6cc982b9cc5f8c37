//go:build e2e && full

package java

import (
	"fmt"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

// The Java servers are replaced as docs/reference/from-cometd.md says, the primary last, while visitors use all that is shared.
func TestJavaServersAreReplacedUnderLoad(t *testing.T) {
	f := newFleet(t)
	f.invite()
	f.flows()
	for _, next := range []struct {
		place       int
		name        string
		firstTicket int64
	}{{1, "go-3", 0}, {0, "go-4", 1_000_000}} {
		label, java := fmt.Sprint("place-", next.place), f.servers[next.place]
		f.operate("drain", "--wait", label)
		if err := java.Send("stop"); err != nil || java.Wait(proc.Patience) != 0 {
			t.Fatalf("%s has not stopped in order: %v", java.Name, err)
		}
		f.gone(next.place)
		f.operate("undrain", label)
		f.agree()
		f.start(next.place, next.name, next.firstTicket)
		f.agree()
		f.invite()
		f.flows()
		f.share("with " + next.name)
	}
	f.dismiss()
}

// operate runs a command of the balancer.
func (f *fleet) operate(args ...string) {
	f.t.Helper()
	p := proc.Start(f.t, proc.Spec{Name: args[0], Path: proc.Program(f.t, "balancer"), Args: append(args, "--admin", f.balancer.Admin)})
	if status := p.Wait(2 * proc.Patience); status != 0 {
		f.t.Fatalf("balancer %v: status %d", args, status)
	}
}
