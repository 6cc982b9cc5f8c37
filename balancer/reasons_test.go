package balancer

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/halleycomet/halley/balancer/internal/upstream"
)

// How far a request had come when it was sent again is a metric label, which the documentation explains.
func TestRerouteReasonsAreDocumented(t *testing.T) {
	t.Parallel()
	docs, err := os.ReadFile(filepath.Join("..", "docs", "metrics.md"))
	if err != nil {
		t.Fatal(err)
	}
	for s := range upstream.Stage(upstream.Stages) {
		switch s {
		case upstream.Full, upstream.QueueFull, upstream.QueueTimeout, upstream.Released, upstream.ClientBroke, upstream.ClientGone:
			continue // nothing is sent again then
		}
		if !strings.Contains(string(docs), "`"+s.String()+"`") {
			t.Errorf("docs/metrics.md does not know the reason %s", s)
		}
	}
}
