package cluster

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// Kill ends the node with the given tag, and only if it has an OnKill.
func TestKill(t *testing.T) {
	bubble(t, func(t *testing.T, net *network) {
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

// A kill message is ignored if it is malformed, names another incarnation, or the node has no OnKill.
func TestKillAffectsOnlyTheNamedIncarnation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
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
			if synctest.Wait(); killed != want {
				t.Errorf("%q: killed %d times, want %d", message, killed, want)
			}
		}
		// The gossip goes on while the node ends.
		end := make(chan struct{})
		delegate{local: c.local, inbox: c.inbox, onKill: func() { <-end }}.NotifyMsg([]byte("\x02" + memberName("a", "a2")))
		close(end)
	})
}
