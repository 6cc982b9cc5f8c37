package balancer

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/healthcheck"

	comets "github.com/halleycomet/halley/comet"
	"github.com/valyala/fasthttp"
)

// countingComet is a comet as cmd/comet runs it, that counts what it reads as requests.
type countingComet struct {
	addr string
	read atomic.Int64
}

func newCountingComet(t *testing.T) *countingComet {
	t.Helper()
	cfg := comets.DefaultConfig()
	cfg.Name = "real"
	s, err := comets.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ln, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	c := &countingComet{addr: ln.Addr().String()}
	server := s.FasthttpServer()
	handler, refuse := server.Handler, server.ErrorHandler
	server.Handler = func(ctx *fasthttp.RequestCtx) {
		c.read.Add(1)
		handler(ctx)
	}
	server.ErrorHandler = func(ctx *fasthttp.RequestCtx, err error) {
		c.read.Add(1)
		refuse(ctx, err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { s.Run(ctx) })
	running.Go(func() { server.Serve(s.Parking(server, ln)) })
	t.Cleanup(func() {
		cancel()
		server.Shutdown()
		running.Wait()
	})
	return c
}

// TestHostileRequestsAtAComet sends each of them to a real comet: what the balancer takes for one request
// is one there, and the next client, for whom the same connection is used, is given its own answer.
//
// Serial: as TestHostileRequests.
func TestHostileRequestsAtAComet(t *testing.T) {
	c := newCountingComet(t)
	cfg := quick()
	cfg.CheckInterval = time.Hour
	cfg.Comets = []string{"http://" + c.addr}
	b := run(t, cfg, nil)
	// The comet may read half a request at any time after it was sent. So those come last, when nothing is counted any more.
	var whole, halves []hostile
	for _, tc := range hostiles {
		if tc.late {
			halves = append(halves, tc)
		} else {
			whole = append(whole, tc)
		}
	}
	n := 0
	for _, path := range []string{"/cometd", "/page"} {
		for _, tc := range slices.Concat(whole, halves) {
			t.Run(path+"/"+tc.name, func(t *testing.T) {
				want := int64(1)
				switch {
				case tc.refused != "":
					want = 0
				case !tc.ends:
					want = 2 // with that behind it
				}
				before := c.read.Load()
				answers, err := b.send("at once", strings.ReplaceAll(tc.sent, "{P}", path)+behind)
				if err != nil {
					t.Fatal(err)
				}
				if tc.refused == "" && strings.Contains(answers, "HTTP/1.1 431 ") {
					t.Errorf("the comet finds the head too long")
				}
				n++
				other := fmt.Sprintf(`[{"id":"other%d","channel":"/meta/handshake","version":"1.0","supportedConnectionTypes":["long-polling"]}]`, n)
				answer := b.raw(fmt.Sprintf("POST /cometd HTTP/1.1\r\nHost: other\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s", len(other), other))
				if !strings.Contains(answer, fmt.Sprintf(`"id":"other%d"`, n)) {
					t.Errorf("the next client is answered %q", answer)
				}
				if got := c.read.Load() - before - 1; got != want && !(tc.late && path == "/page") { // half a request counts, if it comes
					t.Errorf("the comet read %d requests, not %d", got, want)
				}
			})
		}
	}
}

// TestFormBeforeAnotherServer: a server on fasthttp with its default settings, as comets were once, answers what stands
// behind a form as a request. Nobody waits behind that.
func TestFormBeforeAnotherServer(t *testing.T) {
	ln, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	over := make(chan struct{})
	server := &fasthttp.Server{ReadBufferSize: 16 << 10, ReduceMemoryUsage: true, Handler: func(ctx *fasthttp.RequestCtx) {
		if ctx.SetBody(ctx.Path()); string(ctx.Path()) == "/inside" {
			<-over
		}
	}}
	served := make(chan error, 1)
	go func() { served <- server.Serve(ln) }()
	t.Cleanup(func() {
		close(over)
		server.Shutdown()
		<-served
	})
	cfg := quick()
	cfg.Check, cfg.CheckInterval = healthcheck.HTTP, time.Hour
	cfg.Comets = []string{"http://" + ln.Addr().String()}
	b := run(t, cfg, nil)
	for _, path := range []string{"/cometd", "/page"} {
		sent := strings.ReplaceAll(post("Connection: close\r\n"+formHeaders, form), "{P}", path)
		if answer, err := b.send("at once", sent); err != nil || !strings.HasSuffix(answer, "\r\n\r\n"+path) {
			t.Fatalf("the form is answered %q (%v)", answer, err)
		}
		if answer := b.raw("GET " + path + "/next HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n"); !strings.HasSuffix(answer, "\r\n\r\n"+path+"/next") {
			t.Errorf("the next client is answered %q", answer)
		}
	}
}
