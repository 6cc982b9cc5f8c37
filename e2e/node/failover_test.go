//go:build e2e

package node

import (
	"fmt"
	"slices"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

// events lists what a client went through, without the messages.
func events(c *peer.Client, from int) string {
	s := ""
	for _, e := range c.All()[from:] {
		if e.Event != "message" {
			s += fmt.Sprintf("%s ok=%v %s %s; ", e.Event, e.OK, e.Error, e.Advice)
		}
	}
	return s
}

// A comet's clients leave it in order at SIGTERM too: they are on others soon, and
// the cloud goes on.
func TestCometStops(t *testing.T) {
	proc.Repeats(t, "TestAnswersInMoves")
	c := cloud.New(t)
	comets := c.Comets(3)
	b := c.Balancer("balancer")
	b.Covers(comets...)
	all := start(t, b.URL(), "27", "/chat/room", kinds())
	leaving := owner(t, comets, all[0])
	mark := all[0].Mark()
	if code := leaving.Stop(proc.Patience); code != 0 {
		t.Errorf("exit status %d", code)
	}
	// The one that publishes may have been there, too.
	others := slices.DeleteFunc(comets, func(m *cloud.Comet) bool { return m == leaving })
	for _, p := range all {
		awaitSubscribedAt(t, p, "/chat/room", others...)
	}
	all[1].Publish("/chat/room", `"on"`, "on")
	all[0].Message(proc.Patience, mark, "/chat/room", `"on"`)
	copies(t, all[0])
}
