//go:build e2e

package pages

import (
	"fmt"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// The README's three examples work in the order in which they are shown.
func TestReadmeExamples(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "curl")
	a := &application{page: open(t, "../README.md", "0")}

	demo := strings.Split(strings.TrimSpace(a.blocks("## Run a demo cluster")[0]), "\n")
	cluster := a.run(strings.TrimSuffix(demo[0], " &") + " --listen 127.0.0.1:8080")
	proc.Until(t, proc.Patience, "the demo runs", func() error { return contains(cluster.Log(), "Ctrl-C") })
	subscriber := a.run(strings.TrimSuffix(demo[1], " &"))
	a.succeeds(demo[2])
	proc.Until(t, proc.Patience, "the subscriber prints the message", func() error {
		return contains(subscriber.Log(), `/chat/demo {"user":"me","text":"hello"}`)
	})

	balancing := a.blocks("## Balance the servers that you have")
	for line := range strings.Lines(strings.TrimSpace(balancing[0])) {
		a.run(strings.TrimSuffix(strings.TrimSpace(line), " &"))
	}
	proc.Until(t, proc.Patience, "both servers are healthy", func() error {
		if got, _ := a.runToEnd("balancer status --admin 127.0.0.1:9090"); strings.Count(got, " healthy ") != 2 {
			return fmt.Errorf("got\n%s\nwant two healthy servers", got)
		}
		return nil
	})
	for line := range strings.Lines(strings.TrimSpace(balancing[1])) {
		a.succeeds(strings.TrimSpace(line))
	}

	// Fewer clients leave the CPUs to the tests that run at the same time.
	chaos := strings.TrimSpace(strings.ReplaceAll(a.blocks("## Test failover")[0], "\\\n", "")) + " --clients 12 --rate 10"
	if err := contains(a.succeeds(chaos), "The audit of durable channels passed"); err != nil {
		t.Error(err)
	}
}
