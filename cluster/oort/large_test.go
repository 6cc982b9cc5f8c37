package oort_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/cluster/oort"
	"github.com/halleycomet/halley/comet"
)

// What a comet takes from its clients reaches the other comets, however large it is.
func TestLargeMessagesCross(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := newMembers()
		large := func(c *comet.Config) { c.MaxMessageSize, c.MaxQueueBytes = 8<<20, 64<<20 }
		a := start(t, plan{members: m, comet: large})
		b := start(t, plan{members: m, comet: large})
		m.set(a, b)
		mesh(t, a, b)
		got := make(chan string, 10)
		sub := b.comet.NewLocalSession()
		if err := sub.Handshake(""); err != nil {
			t.Fatal(err)
		}
		if err := sub.Subscribe("/b", func(m *bayeux.Message) { got <- fmt.Sprint(len(m.Data)) }); err != nil {
			t.Fatal(err)
		}
		pub := a.user(t)
		pub.publish("/b", `"`+strings.Repeat("x", 7<<20)+`"`)
		pub.publish("/b", `1`)
		for _, want := range []string{fmt.Sprint(7<<20 + 2), "1"} {
			select {
			case size := <-got:
				if size != want {
					t.Errorf("got %s bytes, want %s", size, want)
				}
			case <-time.After(20 * time.Second):
				t.Fatalf("%s bytes did not come", want)
			}
		}
	})
}

// A message over the peer's announced limit is dropped and logged, and the link stays up.
func TestTooLargeForTheOtherComet(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := newMembers()
		core, said := observer.New(zap.InfoLevel)
		a := start(t, plan{members: m, comet: func(c *comet.Config) {
			c.MaxMessageSize, c.MaxQueueBytes, c.Log = 8<<20, 64<<20, zap.New(core)
		}})
		b := start(t, plan{members: m, change: func(c *oort.Config) { c.MaxMessageSize, c.Log = 1<<20, zap.New(core) }})
		m.set(a, b)
		mesh(t, a, b)
		sub, pub := b.user(t), a.user(t)
		sub.subscribe("/b")
		pub.publish("/b", `"`+strings.Repeat("x", 2<<20)+`"`)
		pub.publish("/b", `1`)
		sub.gets("/b 1")
		eventually(t, func() bool { return said.FilterMessageSnippet("larger than its receiver accepts").Len() == 1 },
			func() string { return "not a word of it" })
		if n := said.FilterMessageSnippet("connection broke").Len(); n > 0 {
			t.Errorf("the link broke %d times", n)
		}
	})
}
