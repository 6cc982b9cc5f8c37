package balancer

import (
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fasthttp/websocket"
	"github.com/halleycomet/halley/bayeux"
)

const handshakeMessage = `[{"id":"1","channel":"/meta/handshake","version":"1.0","supportedConnectionTypes":["long-polling"]}]`

// isIn tells whether the first message of an answer succeeded. If not, it is one for too
// many, which advises a handshake to come again, and nothing else to do anything.
func isIn(t *testing.T, body string) bool {
	t.Helper()
	var replies []reply
	if err := json.Unmarshal([]byte(body), &replies); err != nil || len(replies) == 0 {
		t.Fatalf("%q: %v", body, err)
	}
	r := replies[0]
	if !r.failed() {
		return true
	}
	if r.ID == "" || r.Error != string(bayeux.ErrorTooMany) || r.advises("handshake") != (r.Channel == "/meta/handshake") {
		t.Errorf("the answer is %s", body)
	}
	return false
}

// timeless is like listing, but the clock of the rate limits stands still: no new turn comes,
// however long the test takes.
func timeless(t *testing.T, cfg Config, c *fakeComet) *running {
	t.Helper()
	cfg.Comets = []string{c.url()}
	b, err := New(cfg, nil)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	b.admission = newAdmission(func() time.Time { return now })
	r := start(t, b)
	r.until("ready", b.Ready)
	r.loopsRun()
	return r
}

// Clients that all come at once reach the comet at the configured pace, over HTTP and
// over WebSocket alike: they wait for their turn, and those for whom that takes too long
// ask again.
func TestHandshakesReachTheCometAtThePace(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	var came []time.Time
	a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		came = append(came, time.Now())
		mu.Unlock()
		ok(w, r)
	})
	cfg := quick()
	cfg.HandshakeRate, cfg.HandshakeBurst, cfg.HandshakeWait = 100, 0, 300*time.Millisecond
	b := listing(t, cfg, a)
	const clients = 150
	began := time.Now()
	var wg sync.WaitGroup
	for range clients {
		wg.Go(func() {
			for {
				r, err := b.do("POST", "/cometd", handshakeMessage)
				if err != nil || r.status != 200 {
					t.Errorf("%v, %+v", err, r)
					return
				}
				if isIn(t, r.body) {
					return
				}
			}
		})
	}
	wg.Wait()
	if took := time.Since(began); took < (clients-10)*time.Second/100 {
		t.Errorf("%d handshakes in %v at 100 a second", clients, took)
	}
	mu.Lock()
	defer mu.Unlock()
	if len(came) != clients {
		t.Errorf("%d handshakes of %d clients", len(came), clients)
	}
	for i := range came {
		n := 0
		for _, at := range came[i:] {
			if at.Sub(came[i]) < 500*time.Millisecond {
				n++
			}
		}
		if n > 50+70 { // those that were late on a busy machine; without a pace it is all of them
			t.Fatalf("%d in half a second", n)
		}
	}
}

// Whoever would wait for too long is told when to come back: each message of the batch,
// in JSON and JSONP, and an upgrade is accepted, answered and closed with 1013. Nothing
// of it reaches the comet.
func TestSentAwayForThePace(t *testing.T) {
	t.Parallel()
	a := newFakeComet(t, "a", ok)
	cfg := quick()
	cfg.HandshakeRate, cfg.HandshakeBurst, cfg.HandshakeWait = 1, 0, 0
	b := timeless(t, cfg, a)
	if r := b.post(handshakeMessage); !strings.Contains(r.body, `"successful":true`) {
		t.Fatalf("the first: %+v", r)
	}
	before := a.requests()
	r := b.post(`[{"id":"1","channel":"/meta/handshake","version":"1.0"},{"id":"2","channel":"/x","data":1}]`)
	if n := strings.Count(r.body, string(bayeux.ErrorTooMany)); r.status != 200 || n != 2 || !strings.Contains(r.body, `"id":"2"`) {
		t.Errorf("a batch: %+v", r)
	}
	if isIn(t, r.body) {
		t.Error("it is let in")
	}
	r = b.get("/cometd?jsonp=cb&message=" + url.QueryEscape(handshakeMessage))
	if r.status != 200 || !strings.HasPrefix(strings.TrimPrefix(r.body, "/**/"), "cb(") || !strings.Contains(r.body, string(bayeux.ErrorTooMany)) {
		t.Errorf("JSONP: %+v", r)
	}
	conn := b.dial("/cometd")
	defer conn.Close()
	if err := conn.WriteMessage(websocket.TextMessage, []byte(handshakeMessage)); err != nil {
		t.Fatal(err)
	}
	_, frame, err := conn.ReadMessage()
	if err != nil {
		t.Fatal(err)
	}
	if isIn(t, string(frame)) {
		t.Errorf("WebSocket: %s", frame)
	}
	if _, _, err := conn.ReadMessage(); !websocket.IsCloseError(err, 1013) {
		t.Errorf("WebSocket: closed with %v", err)
	}
	if n := a.requests(); n != before {
		t.Errorf("%d requests reached the comet", n-before)
	}
	// What begins no session is let through, however fast.
	for range 20 {
		if r := b.post(`[{"id":"1","channel":"/x","data":1}]`); !strings.Contains(r.body, `"successful":true`) {
			t.Fatalf("a publish: %+v", r)
		}
	}
	if n := b.scrape("answered_total", "reason=handshake_rate"); n != 3 {
		t.Errorf("%v are counted", n)
	}
}

// One address that sends too much is told so in Bayeux, elsewhere with 429 and
// Retry-After; behind a trusted proxy the forwarded address counts.
func TestTooManyRequestsOfAnAddress(t *testing.T) {
	t.Parallel()
	a := newFakeComet(t, "a", ok)
	cfg := quick()
	cfg.RequestsPerIP, cfg.TrustedProxies = 5, []string{"127.0.0.1"}
	b := timeless(t, cfg, a)
	from := func(ip string) string { return "X-Forwarded-For: " + ip }
	const publish = `[{"id":"1","channel":"/x","data":1}]`
	in := 0
	var last *answer
	for range 30 {
		if last = b.post(publish, from("10.0.0.1")); strings.Contains(last.body, `"successful":true`) {
			in++
		}
	}
	if in != 11 { // what is saved up in 2 s, and the one that is due
		t.Errorf("%d of 30 at once", in)
	}
	if last.status != 200 || isIn(t, last.body) {
		t.Errorf("the last: %+v", last)
	}
	r := b.get("/page", from("10.0.0.1"))
	if r.status != http.StatusTooManyRequests || r.header.Get("Retry-After") == "" {
		t.Errorf("a page: %+v", r)
	}
	if r := b.post(publish, from("10.0.0.2")); !strings.Contains(r.body, `"successful":true`) {
		t.Errorf("another address: %+v", r)
	}
}
