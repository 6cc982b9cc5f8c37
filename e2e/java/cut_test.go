//go:build e2e

package java

import (
	"fmt"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/cut"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
)

// The link of a Java server asks for acknowledged messages, so that what our comet
// believes delivered when its connection breaks comes again.
func TestCutLinkOfAJavaServer(t *testing.T) {
	c := cloud.New(t)
	j := peer.StartJava(t, "java", c.Secret, []string{"/chat/**"}, nil)
	front := cut.New(t, "127.0.0.1:0")
	url := "http://" + front.Addr() + cloud.Path
	m := c.Comet("comet-1", "--url", url, "--oort", j.URL)
	front.Retarget(m.Listen)
	joined(t, j, m, url)

	theirs := peer.Start(t, peer.Options{Project: "node8", URL: j.URL, Transport: peer.WebSocket})
	theirs.Subscribe("/chat/room")
	theirs.Subscribed(proc.Patience, 0, "/chat/room")
	ours := wire.New(t, m.URL())
	ours.MustHandshake()
	n := 0
	publish := func(count int) {
		for range count {
			ours.MustPublish("/chat/room", fmt.Sprintf(`{"n":%d}`, n))
			n++
		}
	}
	arrived := func() { theirs.Message(proc.Patience, 0, "/chat/room", fmt.Sprintf(`{"n":%d}`, n-1)) }
	publish(1)
	arrived()
	for range 3 {
		front.FromComet(cut.Nothing())
		publish(20) // taken by the connection, and lost with it
		front.Cut()
		publish(20)
		arrived()
	}
	for i := range n {
		if copies := theirs.Copies("/chat/room", fmt.Sprintf(`{"n":%d}`, i)); copies != 1 {
			t.Errorf("number %d came %d times", i, copies)
		}
	}
}
