//go:build e2e

package resume

import (
	"bytes"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/bayeux/resume"
	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/cut"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// everything are subscriptions of which each but the first matches the channel of a gap's message.
var everything = []string{"/orders/eu", "/**", "/service/**", resume.GapChannel}

// gapInASession restores a backup under living sessions. The gap then comes as a message with null data, which no
// callback may get.
func gapInASession(t *testing.T, h *peer.Host) {
	c := cloud.New(t)
	store := startStore(t, c)
	m := c.Comet("comet", append([]string{"--durable-channels", "/**", "--store", store, "--max-interval", "2m"}, uncompressed...)...)
	runOnStore := func(args ...string) {
		cmd := exec.CommandContext(t.Context(), proc.Program(t, "comet"), args...)
		cmd.Env = c.Env()
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %v\n%s", args, err, out)
		}
	}

	options := withReleased(t)
	var told []func() []string
	for _, transport := range []string{peer.WebSocket, peer.LongPolling} {
		for _, script := range []string{"", releasedScript(t)} {
			options = append(options, peer.Options{Project: jsforce, Library: "halley", Transport: transport, Script: script})
		}
		told = append(told, followInGo(t, watchForGapMessage(t, m, "go-"+transport), transport))
	}
	var all []subscriber
	for _, o := range options {
		o.URL, o.Resume, o.Defaults = watchForGapMessage(t, m, o.Name()), true, true
		s := subscriber{h.Open(t, o), everything}
		for _, name := range everything {
			s.Subscribe(name)
			s.Subscribed(proc.Patience, 0, name)
		}
		all = append(all, s)
	}

	l, file := newLedger(t, m.URL()), filepath.Join(t.TempDir(), "backup")
	l.reaches(all, "/orders/eu")
	runOnStore("store-backup", store, file)
	l.reaches(all, "/orders/eu")
	runOnStore("store-restore", "--replace", store, file)
	for _, s := range all {
		testenv.Until(t, proc.Patience, s.Name+" is told of both gaps", func() bool { return s.Times("gap") >= 2 })
	}
	l.reaches(all, "/orders/eu")

	for _, s := range all {
		strays := s.Count(func(e peer.Event) bool {
			isReply := bayeux.KindOf(e.Channel) == bayeux.Meta // CometD's client gives these to a subscriber of /**.
			return e.Event == "message" && e.Channel != "/orders/eu" && !isReply
		})
		if strays > 0 || s.Times("gap") != 2 {
			t.Errorf("%s got %d messages of other channels and the gaps %q, want none and two", s.Name, strays, s.gaps())
		}
	}
	want := []string{"/orders/eu", "/orders/eu", "gap", "gap", "/orders/eu"}
	for _, list := range told {
		testenv.Until(t, proc.Patience, "Go's client has caught up", func() bool { return len(list()) >= len(want) })
		if got := list(); !slices.Equal(got, want) {
			t.Errorf("Go's client was told of %q, want %q", got, want)
		}
	}
}

// watchForGapMessage returns a URL for one client. The test fails unless the comet sends a gap's message to it.
func watchForGapMessage(t *testing.T, m *cloud.Comet, name string) (url string) {
	var wasSent atomic.Bool
	link := cut.New(t, m.Listen)
	link.FromComet(func(b []byte) int {
		if bytes.Contains(b, []byte(`"channel":"/service/resume","data":null`)) {
			wasSent.Store(true)
		}
		return len(b)
	})
	t.Cleanup(func() {
		if !wasSent.Load() {
			t.Errorf("%s was sent no gap with null data", name)
		}
	})
	return "http://" + link.Addr() + cloud.Path
}

// followInGo subscribes Go's client to everything. The function returns the channel of each message so far, or "gap".
func followInGo(t *testing.T, url, transport string) (list func() []string) {
	var mu sync.Mutex
	var told []string
	note := func(what string) {
		mu.Lock()
		defer mu.Unlock()
		told = append(told, what)
	}
	connected := make(chan struct{})
	cfg := client.DefaultConfig(url)
	cfg.Durable, cfg.Transports = true, []client.Transport{client.Transport(transport)}
	cfg.OnConnect = sync.OnceFunc(func() { close(connected) })
	cfg.OnMessage = func(m *bayeux.Message) { note(m.Channel) }
	cfg.OnGap = func(resume.Gap) { note("gap") }
	c, err := client.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() { c.Run(t.Context()) })
	t.Cleanup(running.Wait)
	select {
	case <-connected:
	case <-time.After(proc.Patience):
		t.Fatal("the Go client did not connect")
	}
	if err := c.Subscribe(t.Context(), everything...); err != nil {
		t.Fatal(err)
	}
	return func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(told)
	}
}
