//go:build e2e

package node

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/halleycomet/halley/cluster/oort"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// mountLinked serves a comet with net/http at one of addrs, and links it to those at the others.
func mountLinked(t *testing.T, addr string, addrs []string) (*comet.Server, *comet.Channel) {
	t.Helper()
	cfg := comet.DefaultConfig()
	cfg.Name = addr
	server, err := comet.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	link := oort.DefaultConfig()
	link.URL, link.Secret, link.Channels = "http://"+addr+cloud.Path, "the same for both", []string{"/room"}
	for _, other := range addrs {
		link.Static = append(link.Static, "http://"+other+cloud.Path)
	}
	links, err := oort.New(link, nil, server)
	if err != nil {
		t.Fatal(err)
	}
	server.SetCloud(links)
	cloud.Mount(t, server, addr)
	ran := make(chan error, 1)
	go func() { ran <- links.Run(t.Context()) }()
	t.Cleanup(func() { <-ran })
	room, err := server.Channel("/room")
	if err != nil {
		t.Fatal(err)
	}
	return server, room
}

// awaitForwarding publishes at one comet until a message has reached the other.
func awaitForwarding(t *testing.T, from, to *comet.Channel) {
	t.Helper()
	var came atomic.Bool
	defer to.AddListener(func(m *comet.Message) bool {
		came.Store(came.Load() || m.Forwarded)
		return true
	})()
	proc.Until(t, proc.Patience, "a forwarded message", func() error {
		if came.Load() {
			return nil
		}
		return errors.Join(from.Publish(nil, rand.Text()), errNone)
	})
}

// Two linked comets in net/http servers, behind a balancer that knows only their ports. CometD's clients hear what is
// published at either, and move to the second when the first is drained.
func TestCloudInNetHTTP(t *testing.T) {
	addrs := []string{testenv.Addr(t), testenv.Addr(t)}
	first, firstRoom := mountLinked(t, addrs[0], addrs)
	_, room := mountLinked(t, addrs[1], addrs)
	awaitForwarding(t, firstRoom, room)
	awaitForwarding(t, room, firstRoom)
	balancer := cloud.New(t).StaticBalancer("balancer", []string{"http://" + addrs[0], "http://" + addrs[1]})

	clients := start(t, balancer.URL(), "78", "/room", slices.Concat(kinds(), kinds()))
	for i, addr := range addrs {
		w := wire.New(t, "http://"+addr+cloud.Path)
		w.MustHandshake()
		w.MustPublish("/room", fmt.Sprint(i))
		w.Close()
		for _, c := range clients {
			c.Message(proc.Patience, 0, "/room", fmt.Sprint(i))
		}
	}
	for _, c := range clients {
		if n := c.Times("handshake"); n != 1 {
			t.Errorf("%s made %d handshakes: the balancer lost its session", c.Name, n)
		}
	}

	ctx, cancel := context.WithTimeout(t.Context(), proc.Patience)
	defer cancel()
	if left := first.Drain(ctx); left != 0 {
		t.Errorf("%d clients were not told to move", left)
	}
	proc.Until(t, proc.Patience, "all clients are at the second comet", func() error {
		if n := len(room.Subscribers()); n != len(clients) {
			return fmt.Errorf("%d of %d", n, len(clients))
		}
		return nil
	})
	clients[0].Publish("/room", `"moved"`, "p")
	for _, c := range clients {
		c.Message(proc.Patience, 0, "/room", `"moved"`)
		copies(t, c)
	}
}
