package oort

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestUnjoinedWarningIsDue(t *testing.T) {
	now := time.Unix(1000, 0)
	ago := func(d time.Duration) time.Time { return now.Add(-d) }
	for _, c := range []struct {
		name  string
		told  lastWarning
		apart time.Time
		say   bool
		again time.Duration
	}{
		{"just begun", lastWarning{}, ago(time.Second), false, 4 * time.Second},
		{"for too long", lastWarning{}, ago(unjoinedGrace), true, unjoinedGrace},
		{"told already", lastWarning{ago(10 * time.Second), "refused"}, ago(time.Hour), false, unjoinedGrace},
		{"told nearly a minute ago", lastWarning{ago(58 * time.Second), "refused"}, ago(time.Hour), false, 2 * time.Second},
		{"told a minute ago", lastWarning{ago(time.Minute), "refused"}, ago(time.Hour), true, unjoinedGrace},
		{"told another reason", lastWarning{ago(5 * time.Second), "timeout"}, ago(time.Hour), true, unjoinedGrace},
		{"told another reason just now", lastWarning{ago(time.Second), "timeout"}, ago(time.Hour), false, 4 * time.Second},
	} {
		if say, again := c.told.isDue(now, c.apart, "refused"); say != c.say || again != c.again {
			t.Errorf("%s: %v, %v; want %v, %v", c.name, say, again, c.say, c.again)
		}
	}
}

// An unreachable configured comet is logged with the reason after a few seconds, not at each attempt. A comet known only by
// gossip is not logged here.
func TestUnjoinedStaticCometIsLogged(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		core, logs := observer.New(zap.WarnLevel)
		port := 40000
		c, _ := newTestCloud(t, func(cfg *Config) {
			cfg.Static = []string{urlB}
			cfg.MinBackoff, cfg.MaxBackoff = 100*time.Millisecond, time.Second
			cfg.Log = zap.New(core)
			cfg.Dial = func(context.Context, string, string) (net.Conn, error) {
				port++ // no two errors are alike
				return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: &net.TCPAddr{Port: port}, Err: errors.New("nobody there")}
			}
		})
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- c.Run(ctx) }()
		lines := func(after time.Duration) []observer.LoggedEntry {
			time.Sleep(after) // virtual time
			synctest.Wait()
			got := logs.FilterMessageSnippet("a configured comet has not joined").All()
			logs.TakeAll()
			return got
		}
		if got := lines(unjoinedGrace - time.Millisecond); len(got) != 0 {
			t.Errorf("told early: %v", got)
		}
		got := lines(time.Second)
		if len(got) != 1 || got[0].ContextMap()["url"] != urlB || !strings.Contains(got[0].ContextMap()["error"].(string), "nobody there") {
			t.Errorf("told %v", got)
		}
		if got := lines(unjoinedEvery - 2*time.Second); len(got) != 0 {
			t.Errorf("told too often: %v", got)
		}
		if got := lines(unjoinedEvery); len(got) != 1 {
			t.Errorf("told not again, or more than once: %v", got)
		}
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

func TestUnjoinedAfterAJoin(t *testing.T) {
	c, _ := newTestCloud(t, func(cfg *Config) { cfg.Static = []string{urlB} })
	l := c.joinedLink(urlB, "id-b")
	now := time.Now()
	later := now.Add(time.Hour)
	tell := func(at time.Time) time.Duration {
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.warnUnjoined(l, at)
	}
	move := func(e event) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.applyLinkEvent(l, e)
	}
	if again := tell(later); again != 0 || !l.warned.at.IsZero() {
		t.Errorf("a joined comet: %+v, again after %v", l.warned, again)
	}
	l.onRetry(errors.New("gone"))
	move(evCut)
	if again := tell(now.Add(time.Second)); again <= 0 || again > unjoinedGrace || !l.warned.at.IsZero() {
		t.Errorf("just lost: %+v, again after %v", l.warned, again)
	}
	tell(later)
	if l.warned.kind != "gone" {
		t.Errorf("lost for long: %+v", l.warned)
	}
	move(evResumed)
	if why := l.whyUnjoined().Error(); !strings.Contains(why, "linked back to "+urlA) {
		t.Errorf("it waits for the peer's link: %s", why)
	}
	move(evPeer)
	move(evJoined)
	if !l.warned.at.IsZero() || l.lastErr != nil {
		t.Errorf("joined again: %+v, %v", l.warned, l.lastErr)
	}
	other := c.joinedLink(urlC, "id-c") // by gossip
	c.mu.Lock()
	c.applyLinkEvent(other, evEnded)
	if again := c.warnUnjoined(other, later); again != 0 {
		t.Errorf("a comet that nobody configured: again after %v", again)
	}
	c.mu.Unlock()
}
