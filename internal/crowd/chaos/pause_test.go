package chaos

import (
	"bytes"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/crowd/crowdtest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// A server refuses a connect, and closes the socket after that, as a balancer does that has no server. The client pauses
// once, and opens another: that the old one has ended is no second failure, which would make its next pause longer.
func TestSocketEndsDuringAPause(t *testing.T) {
	testenv.Heavy(t)
	f := crowdtest.New(t)
	const why = "503::no_comet"
	f.Refuse = func(_ string, n int, m *bayeux.Message) string {
		if m.Channel == bayeux.MetaConnect && n == 1 {
			return why
		}
		return ""
	}
	f.Last = func(answer string) bool { return strings.Contains(answer, why) }
	cfg := quickConfig(f.URL)
	cfg.Transport, cfg.Duration = crowd.WebSocket, 2*time.Second
	r := mustRun(t, cfg)
	if len(r.Troubles) != 1 || r.Troubles["refused: "+why] != cfg.Clients+cfg.Publishers {
		t.Errorf("%v", r.Troubles)
	}
	if o := r.Total; o.Resumed != cfg.Clients || o.Handshakes != 0 || o.Back.Max < 1000 || o.Back.Max >= 3000 {
		t.Errorf("%+v", o)
	}
}

// What comes during a pause is not late.
func TestFramesComeDuringAPause(t *testing.T) {
	testenv.Heavy(t)
	testFramesComeDuringAPause(t, atLeast)
}

func testFramesComeDuringAPause(t *testing.T, check timeCheck) {
	f := crowdtest.New(t)
	subscribers := map[string]bool{}
	f.Refuse = func(session string, n int, m *bayeux.Message) string {
		switch {
		case m.Channel == bayeux.MetaSubscribe:
			subscribers[session] = true
		case m.Channel == bayeux.MetaConnect && n == 1 && subscribers[session]:
			return "500::later"
		}
		return ""
	}
	cfg := quickConfig(f.URL)
	cfg.Transport, cfg.Duration, cfg.Settle = crowd.WebSocket, time.Second, 300*time.Millisecond // the pause is longer
	r := mustRun(t, cfg)
	if o := r.Total; o.Hit != cfg.Clients || o.Delivered != int64(o.Published*cfg.Clients/cfg.Rooms) {
		t.Errorf("%+v", o)
	}
	check(t, "most messages", r.Total.Latency.P90, 0, 100*time.Millisecond)
}

// A returning client counts as back even if the server holds its first connect, as Faye's does.
func TestWhoIsBackIsHeld(t *testing.T) {
	testenv.Heavy(t)
	testWhoIsBackIsHeld(t, atLeast)
}

func testWhoIsBackIsHeld(t *testing.T, check timeCheck) {
	f := crowdtest.New(t)
	var mu sync.Mutex
	connects := map[string]int{}
	f.Request = func(r *http.Request) {
		body, err := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		if err != nil || !bytes.Contains(body, []byte(bayeux.MetaConnect)) {
			return
		}
		from, _, _ := net.SplitHostPort(r.RemoteAddr)
		mu.Lock()
		connects[from]++
		n := connects[from]
		mu.Unlock()
		switch {
		case n > 4:
			<-r.Context().Done()
		case n == 4:
			panic(http.ErrAbortHandler)
		}
	}
	cfg := quickConfig(f.URL)
	cfg.Transport, cfg.Clients, cfg.Rooms, cfg.Publishers, cfg.Grace = crowd.LongPolling, 4, 1, 1, 3*time.Second
	r := mustRun(t, cfg)
	if o := r.Total; o.Hit != 4 || o.Away != 0 || o.Resumed != 4 {
		t.Errorf("%+v", o)
	}
	check(t, "the last", r.Total.Back.Max, time.Second, 400*time.Millisecond)
}
