//go:build e2e

package chaos

import (
	"errors"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestResumeAgainstTheDemo(t *testing.T) {
	proc.Repeats(t, "TestDemoFailoverWorksTwice of package pages")
	t.Parallel()
	testenv.Need(t, "curl")
	listen := testenv.Addr(t)
	demo := proc.Start(t, proc.Spec{Name: "demo", Path: proc.Program(t, "balancer"), Args: []string{"demo", "--listen", listen}, Dir: t.TempDir()})
	defer demo.Stop(patience)
	proc.Until(t, patience, "the demo runs", func() error {
		if !strings.Contains(demo.Log(), "Ctrl-C") {
			return errors.New("not yet")
		}
		return nil
	})
	r := begin(t, "http://"+listen+"/cometd", "--resume", "--clients", "60", "--arrivals", "2", "--duration", faultTime.String(),
		"--at", "300ms curl -fsS -X POST http://"+listen+"/demo/comets/comet-2/kill").report(t)
	if o := r.Total; o.Hit == 0 || o.Missed != 0 || o.Arrivals.Count == 0 || o.Arrivals.Failed != 0 {
		t.Errorf("got %+v, want clients that were hit and missed nothing, and arrivals that all got in", o)
	}
}
