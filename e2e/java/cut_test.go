//go:build e2e

package java

import (
	"context"
	"fmt"
	"net"
	"slices"
	"testing"

	"github.com/halleycomet/halley/cluster/oort"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/node"
	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/cut"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// The link of a Java server asks for acknowledged messages, so that what our comet
// believes delivered when its connection breaks comes again.
func TestCutLinkOfAJavaServer(t *testing.T) {
	proc.Repeats(t, "TestCutLinkToAJavaServer")
	c := cloud.New(t)
	j := peer.StartJava(t, "java", c.Secret, []string{"/chat/**"}, nil)
	front := cut.New(t, "127.0.0.1:0")
	url := "http://" + front.Addr() + cloud.Path
	m := c.Comet("comet-1", "--url", url, "--oort", j.URL)
	front.Retarget(m.Listen)
	joined(t, j, m, url)

	theirs := peer.Start(t, peer.Options{Project: peer.JavaScript(), URL: j.URL, Transport: peer.WebSocket})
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

// Our link to a Java server asks for the same. It gets each message once, also if the cut falls within a batch.
func TestCutLinkToAJavaServer(t *testing.T) {
	const secret = "the secret of this test"
	address := testenv.Addr(t)
	j := peer.StartJava(t, "java", secret, []string{"/chat/**"}, nil, "--listen", address)
	front, links, ln := cut.New(t, address), oort.DefaultConfig(), testenv.Listen(t)
	links.Static = []string{j.URL}
	links.Dial = func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, front.Addr())
	}
	n, err := node.New(node.Config{Listener: ln, Secret: secret, Links: &links})
	if err != nil {
		t.Fatal(err)
	}
	n.Server().SetPolicy(comet.DefaultPolicy{})
	ended := make(chan error)
	go func() { ended <- n.Run(t.Context()) }()
	t.Cleanup(func() { <-ended })

	n.Server().WaitReady()
	ours := wire.New(t, "http://"+ln.Addr().String()+cloud.Path)
	ours.MustHandshake()
	ours.MustSubscribe("/chat/room")
	ours.Listen()
	theirs := peer.Start(t, peer.Options{Project: peer.JavaScript(), URL: j.URL, Transport: peer.WebSocket})
	theirs.Connected(proc.Patience, 0)
	proc.Until(t, proc.Patience, "a message crosses the link", func() error {
		if theirs.Publish("/chat/room", `"probe"`, "probe"); len(ours.Received()) == 0 {
			return errNone
		}
		return nil
	})

	var want []string
	publish := func(count int) {
		for range count {
			want = append(want, fmt.Sprintf(`{"n":%d}`, len(want)))
			theirs.Publish("/chat/room", want[len(want)-1], "")
		}
	}
	arrived := func() { ours.Await(proc.Patience, "/chat/room", want[len(want)-1]) }
	publish(1)
	arrived()
	// A batch is at least a message and the reply to a connect, so some of these cuts fall between the two.
	for frames := range 6 {
		front.FromComet(cut.Frames(frames))
		publish(frames + 1)
		testenv.Until(t, proc.Patience, "the connection loses something", func() bool {
			_, lost := front.Dropped()
			return lost > 0
		})
		front.Cut()
		publish(5)
		arrived()
	}
	var got []string
	for _, m := range ours.Received() {
		if data := string(m.Data); data != `"probe"` {
			got = append(got, data)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("of %d numbers there came %v", len(want), got)
	}
}
