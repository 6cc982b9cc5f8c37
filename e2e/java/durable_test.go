//go:build e2e

package java

import (
	"context"
	"fmt"
	"net"
	"testing"

	"github.com/halleycomet/halley/cluster/oort"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/node"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
	"github.com/halleycomet/halley/internal/test/memstore"
)

// A Java server that observes /** gets each durable message of two comets once. What its client publishes is delivered,
// and not kept.
func TestDurableChannelsReachAJavaServerOnce(t *testing.T) {
	proc.Slow(t)
	const secret, channel = "a secret of this test", "/orders/1"
	j := peer.StartJava(t, "java", secret, []string{"/**"}, nil)
	log := memstore.New()
	var nodes []*node.Node
	for i := range 2 {
		nodes = append(nodes, startDurableNode(t, fmt.Sprint("comet-", i), secret, j.URL, log))
	}
	var ours []*wire.Client
	for _, n := range nodes {
		proc.Until(t, proc.Patience, "all have joined "+n.URL(), func() error {
			peers := n.Cloud().Peers()
			for _, p := range peers {
				if p.State != oort.Joined || !p.Member {
					return fmt.Errorf("%+v", p)
				}
			}
			if len(peers) != 2 {
				return errNone
			}
			return nil
		})
		w := wire.New(t, n.URL())
		w.MustHandshake()
		w.MustSubscribe("/**")
		w.Listen()
		ours = append(ours, w)
	}
	theirs := peer.Start(t, peer.Options{Project: peer.JavaScript(), URL: j.URL, Transport: peer.WebSocket})
	theirs.Subscribe(channel)
	theirs.Connected(proc.Patience, 0)
	theirs.Subscribed(proc.Patience, 0, channel)

	// The last round parts a late copy of the others from none.
	const rounds = 10
	var sent []string
	for i := range rounds {
		round := []string{fmt.Sprintf(`"first %d"`, i), fmt.Sprintf(`"second %d"`, i), fmt.Sprintf(`"theirs %d"`, i)}
		ours[0].MustPublish(channel, round[0])
		ours[1].MustPublish(channel, round[1])
		theirs.Publish(channel, round[2], fmt.Sprint(i))
		for _, data := range round {
			theirs.Message(proc.Patience, 0, channel, data)
			ours[0].Await(proc.Patience, channel, data)
			ours[1].Await(proc.Patience, channel, data)
		}
		sent = append(sent, round...)
	}
	for _, data := range sent {
		if a, b, c := ours[0].Count(channel, data), ours[1].Count(channel, data), theirs.Copies(channel, data); a != 1 || b != 1 || c != 1 {
			t.Errorf("%s came %d and %d times here, and %d times there", data, a, b, c)
		}
	}
	kept := 0
	for _, r := range log.Records() {
		if r.Channel == channel { // the others mark where messages were not kept
			kept++
		}
	}
	if kept != 2*rounds {
		t.Errorf("%d messages are kept, want %d", kept, 2*rounds)
	}
	for _, c := range nodes[0].Server().InspectStore().Comets {
		if (c.Mismatch == "no_store") != (c.URL == j.URL) {
			t.Errorf("%+v", c)
		}
	}
}

func startDurableNode(t *testing.T, name, secret, link string, log *memstore.Log) *node.Node {
	t.Helper()
	ln, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server, links := comet.DefaultConfig(), oort.DefaultConfig()
	server.DurableChannels, server.Store, links.Static = []string{"/orders/**"}, log.Conn(), []string{link}
	server.PublishExt = []string{"own"}
	n, err := node.New(node.Config{Listener: ln, Name: name, Secret: secret, Server: &server, Links: &links})
	if err != nil {
		t.Fatal(err)
	}
	n.Server().SetPolicy(comet.DefaultPolicy{})
	// A server that lacks a component must not mind it.
	if _, err := n.Cloud().Register(oort.Component{Channels: []string{"/oort/objects/test"}}); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	t.Cleanup(func() {
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return n
}
