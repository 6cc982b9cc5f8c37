package balancer

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// countedPollers are two clients of one comet during a rebalancing. They take each step together, and the test dictates their responses.
type countedPollers struct {
	b     *testBalancer
	comet *fleet.Comet
	parts map[string]chan string // of each client's response, which ends with a closing bracket
	conns []net.Conn
}

func newCountedPollers(t *testing.T) *countedPollers {
	t.Helper()
	parts := map[string]chan string{"first": make(chan string, 1), "second": make(chan string, 1)}
	server := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
		for part := range parts[r.Host] {
			io.WriteString(w, part)
			if strings.HasSuffix(part, "]") {
				return
			}
			w.(http.Flusher).Flush()
		}
	})
	b := startWithComets(t, quickConfig(), server, newFakeComet(t, "b", answerOK))
	for _, ch := range parts {
		t.Cleanup(func() { close(ch) })
	}
	return &countedPollers{b: b, comet: b.comet(server), parts: parts}
}

// poll uses new connections, since those begin on the fast path if there is one.
func (p *countedPollers) poll() {
	p.conns = nil
	for name := range p.parts {
		conn := p.b.connection()
		body := connectBody("1", name)
		cookie := sticky.Repin(p.comet.NameTag, fmt.Sprintf("%018s", name))
		fmt.Fprintf(conn, "POST /cometd HTTP/1.1\r\nHost: %s\r\nCookie: BAYEUX_BROWSER=%s\r\nContent-Length: %d\r\n\r\n%s", name, cookie, len(body), body)
		p.conns = append(p.conns, conn)
	}
	p.b.until("the polls are held", func() bool { return p.comet.Load.Held.Load() == 2 })
}

func (p *countedPollers) respond(part string) {
	for _, ch := range p.parts {
		ch <- part
	}
	p.b.until("the responses have begun", func() bool { return p.comet.Load.Held.Load() == 0 })
	if strings.HasSuffix(part, "]") {
		for _, conn := range p.conns {
			httpAnswer(p.b.t, bufio.NewReader(conn))
		}
	}
}

func (p *countedPollers) hangUp() {
	testenv.NeedLinux(p.b.t, testenv.Hangups)
	for _, conn := range p.conns {
		conn.Close()
	}
	p.b.until("the polls have ended", func() bool { return resourcesOf(p.comet).permits.Conns() == 0 })
}

// A rebalancing wants to move half of the clients that it has counted.
func TestCensusFollowsClientsThroughTheirPolls(t *testing.T) {
	t.Parallel()
	const (
		accepted = `{"channel":"/meta/connect","successful":true}]`
		lost     = `[{"channel":"/meta/connect","successful":false,"error":"402::session_unknown"}]`
		poll     = "poll"
		hangUp   = "hang up"
		// countTime is how long a rebalancing counts, and how long it remembers a client between two polls.
		countTime = 2500 * time.Millisecond
	)
	for name, c := range map[string]struct {
		steps []string // Any other step is a part of the response.
		want  int
	}{
		"before the session is confirmed": {[]string{poll, "["}, 0},
		"between two polls":               {[]string{poll, "[", accepted}, 2},
		"while the poll is held":          {[]string{poll, "[", accepted, poll}, 2},
		"while the response is relayed":   {[]string{poll, "[", accepted, poll, "["}, 2},
		"after the response":              {[]string{poll, "[", accepted, poll, "[", accepted}, 2},
		"after a refusal":                 {[]string{poll, "[", accepted, poll, lost}, 0},
		"after a hang-up":                 {[]string{poll, "[", accepted, poll, hangUp}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				p := newCountedPollers(t)
				began := time.Now()
				if err := p.b.Rebalance(); err != nil {
					t.Fatal(err)
				}
				time.Sleep(countTime / 2)
				for _, step := range c.steps {
					switch step {
					case poll:
						p.poll()
					case hangUp:
						p.hangUp()
					default:
						p.respond(step)
					}
				}
				wereStepsInTime := time.Since(began) < countTime
				var status *RebalanceStatus
				p.b.until("the clients are counted", func() bool {
					status = p.b.Rebalancing()
					return status.Left > 0 || !status.UnderWay() || time.Since(began) > 2*countTime
				})
				if wasCountInTime := time.Since(began) < countTime*3/2; !testenv.Virtual(t) && (!wereStepsInTime || !wasCountInTime) {
					t.Skip("skipped: the machine was too busy to count the clients in this state")
				}
				if got := 2 * status.Left; got != c.want {
					t.Errorf("got %d clients, want %d", got, c.want)
				}
			})
		})
	}
}
