package cluster

import (
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap/zapcore"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func key(b byte) []byte { return []byte(strings.Repeat(string(rune(b)), 16)) }

func startWithKey(t *testing.T, net *network) *node {
	t.Helper()
	cfg := testConfig("a", "t1")
	cfg.Keys = [][]byte{key('a')}
	return start(t, net, cfg)
}

func TestPacketsWithoutTheKeyAreRefusedLoggedAndCounted(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		net := newNetwork(t)
		a := startWithKey(t, net)
		conn, err := net.Host("stranger").ListenPacket(":0")
		if err != nil {
			t.Fatal(err)
		}
		const many = 200
		for range many {
			if _, err := conn.WriteTo([]byte("no cipher text, only words that say so"), udpAddr(a.Addr())); err != nil {
				t.Fatal(err)
			}
		}
		eventually(t, "the count", func() bool { return a.counters.refusedKey.Load() == many })
		lines := a.logs.FilterMessageSnippet("Decrypt packet failed")
		if n := lines.Len(); n != lineBurst {
			t.Errorf("%d packets made %d log lines", many, n)
		}
		for _, l := range lines.All() {
			if l.Level != zapcore.ErrorLevel || !strings.Contains(l.Message, "from="+conn.LocalAddr().String()) {
				t.Errorf("logged %v %q", l.Level, l.Message)
			}
		}
		if a.counters.unlogged.Load() == 0 {
			t.Error("the lines left out were not counted")
		}
	})
}

func udpAddr(addr string) net.Addr { return net.UDPAddrFromAddrPort(netip.MustParseAddrPort(addr)) }

func TestNodeWithoutTheKeyIsRefusedLoggedAndCounted(t *testing.T) {
	t.Parallel()
	for name, keys := range map[string][][]byte{"another key": {key('x')}, "no key": nil} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				net := newNetwork(t)
				a := startWithKey(t, net)
				cfg := testConfig("foreign", "t1")
				cfg.Keys, cfg.Join = keys, []string{a.Addr()}
				f := start(t, net, cfg)
				eventually(t, "the refusal", func() bool { return a.counters.refusedKey.Load() > 0 && f.counters.joinFailures.Load() > 0 })
				wait(t, "Synced", f.Synced())
				if len(f.View().Nodes) != 1 || len(a.View().Nodes) != 1 {
					t.Errorf("it sees %v, and a sees %v", f.View().Nodes, a.View().Nodes)
				}
				if f.logs.FilterMessageSnippet("could not join yet, trying again: failed to join").Len() == 0 {
					t.Error("it does not say why it is alone")
				}
			})
		})
	}
}

func TestKeysAreRotated(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		net := newNetwork(t)
		one := testConfig("a", "t1")
		one.Keys = [][]byte{key('o'), key('n')}
		a := start(t, net, one)
		two := testConfig("b", "t1")
		two.Keys, two.Join = [][]byte{key('n'), key('o')}, []string{a.Addr()}
		b := start(t, net, two)
		allSee(a, b)
		// Each hears the other's gossip too, which is encrypted with different keys.
		a.SetState(Leaving)
		b.awaitState(a, Leaving)
		b.SetState(Leaving)
		a.awaitState(b, Leaving)
		if n := a.counters.refusedKey.Load() + b.counters.refusedKey.Load(); n != 0 {
			t.Errorf("%d refused", n)
		}
	})
}

func TestAnotherLabelIsRefused(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		net := newNetwork(t)
		cfg := testConfig("a", "t1")
		cfg.Label = "red"
		a := start(t, net, cfg)
		cfg = testConfig("b", "t1")
		cfg.Label, cfg.Join = "blue", []string{a.Addr()}
		b := start(t, net, cfg)
		eventually(t, "the refusal", func() bool { return a.counters.refusedLabel.Load() > 0 && b.counters.joinFailures.Load() > 0 })
		cfg = testConfig("c", "t1")
		cfg.Label, cfg.Join = "red", []string{a.Addr()}
		allSee(a, start(t, net, cfg))
		if len(b.View().Nodes) != 1 {
			t.Errorf("b sees %v", b.View().Nodes)
		}
	})
}

func TestStreamsAreBoundedAndClosedAtTheEnd(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		net := newNetwork(t)
		cfg := testConfig("a", "t1")
		cfg.MaxStreams, cfg.StreamTimeout = 2, time.Hour
		a := start(t, net, cfg)
		for range 3 {
			net.dial(t, a.Addr())
		}
		eventually(t, "the refusal", func() bool { return a.counters.refusedStreams.Load() == 1 })
		// Two are held open by somebody who says nothing for an hour. The bubble finds their goroutines, if any are left.
		a.end()
	})
}

// Kill ends the node with the given tag, and only if it has an OnKill.
func TestKill(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		net := newNetwork(t)
		killed := make(chan string, 4)
		willing := func(name string) *node {
			cfg := testConfig(name, name+"1")
			cfg.OnKill = func() { killed <- name }
			return start(t, net, cfg)
		}
		a, b := willing("a"), willing("b")
		cfg := testConfig("c", "c1")
		cfg.Join = []string{a.Addr(), b.Addr()}
		c := start(t, net, cfg)
		for _, n := range []*node{a, b} {
			c.awaitState(n, Up)
		}
		a.awaitState(c, Up)

		if err := a.Kill("c1"); err != nil { // it has no OnKill
			t.Error(err)
		}
		if err := c.Kill("none"); err == nil || !strings.Contains(err.Error(), `no live node has the tag "none"`) {
			t.Errorf("nobody: %v", err)
		}
		if err := c.Kill("b1"); err != nil {
			t.Error(err)
		}
		select {
		case name := <-killed:
			if name != "b" {
				t.Errorf("%s was killed", name)
			}
		case <-time.After(patience):
			t.Fatal("nobody was killed")
		}
		time.Sleep(time.Second)
		if n := len(killed); n != 0 {
			t.Errorf("%d more were killed", n)
		}
	})
}

// A node that has crashed does not respond, and a successor at its address does not respond in its place.
func TestResponds(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		net := newNetwork(t)
		a := start(t, net, testConfig("a", "a1"))
		cfg := testConfig("b", "b1")
		cfg.Join = []string{a.Addr()}
		b := start(t, net, cfg)
		allSee(a, b)
		if !a.Responds("b1") || a.Responds("none") {
			t.Errorf("b1 responds: %t; an unknown tag responds: %t", a.Responds("b1"), a.Responds("none"))
		}

		net.put(1, b.Addr())
		responds := make(chan bool)
		go func() { responds <- a.Responds("b1") }()
		time.Sleep(cfg.ProbeTimeout * 3 / 2)
		net.put(0, b.Addr())
		if !<-responds {
			t.Error("b1 counts as silent although only two pings were lost")
		}

		cfg.Tag, cfg.Bind = "b2", b.Addr()
		b.crash()
		if a.Responds("b1") {
			t.Error("b1 responds after its crash")
		}
		a.awaitState(start(t, net, cfg), Up)
		if a.Responds("b1") || !a.Responds("b2") {
			t.Errorf("after the restart, b1 responds: %t; b2 responds: %t", a.Responds("b1"), a.Responds("b2"))
		}
	})
}

// A kill message is ignored if it is malformed, names another incarnation, or the node has no OnKill.
func TestKillAffectsOnlyTheNamedIncarnation(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		c, err := New(testConfig("a", "a2"))
		if err != nil {
			t.Fatal(err)
		}
		killed := 0
		willing, firm := delegate{local: c.local, inbox: c.inbox, onKill: func() { killed++ }}, delegate{local: c.local, inbox: c.inbox}
		for message, want := range map[string]int{"": 0, "\x02": 0, "\x02" + memberName("a", "a1"): 0, "\x02" + memberName("b", "a2"): 0, "\x03" + memberName("a", "a2"): 0, "\x02" + memberName("a", "a2"): 1} {
			killed = 0
			firm.NotifyMsg([]byte(message))
			willing.NotifyMsg([]byte(message))
			synctest.Wait()
			if killed != want {
				t.Errorf("%q: killed %d times, want %d", message, killed, want)
			}
		}
		// The gossip goes on while the node ends.
		end := make(chan struct{})
		delegate{local: c.local, inbox: c.inbox, onKill: func() { <-end }}.NotifyMsg([]byte("\x02" + memberName("a", "a2")))
		close(end)
	})
}
