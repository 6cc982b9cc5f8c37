package balancer

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// countedPoller is one client during a census. The test dictates the responses of its server.
type countedPoller struct {
	b     *testBalancer
	comet *fleet.Comet
	parts chan string // of the response, which ends with a closing bracket
	conn  net.Conn
}

func newCountedPoller(t *testing.T) *countedPoller {
	t.Helper()
	parts := make(chan string, 1)
	server := newFakeComet(t, "a", func(w http.ResponseWriter, _ *http.Request) {
		for part := range parts {
			io.WriteString(w, part)
			if strings.HasSuffix(part, "]") {
				return
			}
			w.(http.Flusher).Flush()
		}
	})
	b := startWithComets(t, quickConfig(), server)
	t.Cleanup(func() { close(parts) })
	b.drains.rebalancer.census.Store(newCensus())
	return &countedPoller{b: b, comet: b.comet(server), parts: parts}
}

// poll uses a new connection, since that begins on the fast path if there is one.
func (p *countedPoller) poll() {
	p.conn = p.b.connection()
	postRaw(p.b.t, p.conn, connectBody("1", "s"))
	p.b.until("the poll is held", func() bool { return p.comet.Load.Held.Load() == 1 })
}

func (p *countedPoller) beginResponse() {
	p.parts <- "["
	p.b.until("the response has begun", func() bool { return p.comet.Load.Held.Load() == 0 })
}

func (p *countedPoller) endResponse(rest string) {
	p.parts <- rest
	httpAnswer(p.b.t, bufio.NewReader(p.conn))
}

func (p *countedPoller) wantCount(when string, want int) {
	p.b.t.Helper()
	if got, _ := p.b.drains.rebalancer.census.Load().countPollers(p.comet); got != want {
		p.b.t.Errorf("%s: got %d clients, want %d", when, got, want)
	}
}

func TestCensusFollowsAClientThroughItsPolls(t *testing.T) {
	t.Parallel()
	const accepted = `{"channel":"/meta/connect","successful":true}]`
	for name, endSecondPoll := range map[string]func(*countedPoller){
		"slow response": func(p *countedPoller) {
			p.beginResponse()
			p.wantCount("while the response is relayed", 1)
			p.endResponse(accepted)
			p.wantCount("after the response", 1)
		},
		"lost session": func(p *countedPoller) {
			p.endResponse(`[{"channel":"/meta/connect","successful":false,"error":"402::session_unknown"}]`)
			p.wantCount("after the refusal", 0)
		},
		"hang-up": func(p *countedPoller) {
			testenv.NeedLinux(p.b.t, testenv.Hangups)
			p.conn.Close()
			p.b.until("the poll has ended", func() bool { return backendOf(p.comet).permits.Conns() == 0 })
			p.wantCount("after the hang-up", 0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				p := newCountedPoller(t)
				p.poll()
				p.beginResponse()
				p.wantCount("before the session is confirmed", 0)
				p.endResponse(accepted)
				p.wantCount("between two polls", 1)
				p.poll()
				p.wantCount("while the poll is held", 1)
				endSecondPoll(p)
			})
		})
	}
}
