//go:build e2e

package browser

import (
	"os"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

// In front of comets without durable channels, the page says so, and counts what a tab misses.
func TestPageWithoutDurableChannels(t *testing.T) {
	proc.Slow(t)
	c := cloud.New(t)
	comets := c.Comets(2)
	front := c.Balancer("front", "--demo-page")
	front.Covers(comets...)
	script := peer.Browse(t, func(line string) { t.Log(line) }, "http://"+front.Listen, peer.WebSocket, os.Getenv(screenshots), "plain")
	if code := script.Wait(patience); code != 0 || !strings.Contains(script.Log(), `"step":"plain"`) {
		t.Fatalf("the script ended with %d:\n%s", code, script.Log())
	}
}
