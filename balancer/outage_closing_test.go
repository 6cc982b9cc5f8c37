package balancer

import (
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/endpoint"
)

// closingServer has closed its listener while it holds a poll. The other server replies to every poll at once.
type closingServer struct {
	*twoServers
	reply chan string // takes the reply to the held poll
	poll  func(want string)
}

func newClosingServer(t *testing.T, sharesSessions bool) *closingServer {
	t.Helper()
	cfg := DefaultConfig()
	cfg.Routing.SharedSessions = sharesSessions
	s := &closingServer{twoServers: newTwoServers(t, cfg), reply: make(chan string, 1)}
	s.loginServer.serve(func(w http.ResponseWriter, r *http.Request) {
		select {
		case text := <-s.reply:
			io.WriteString(w, text)
		case <-r.Context().Done():
		}
	})
	conn := s.begin("POST /cometd", connectBody("1", "s"))
	s.poll = func(want string) { t.Helper(); s.expect(conn, want) }
	s.host.Refuse()
	s.untilState(s.loginServer, Down)
	return s
}

func (s *closingServer) expectPollsLeft(want int64) {
	s.t.Helper()
	if got := ProgressOfDrain(s.Comets(), s.loginServer.url()); got.Polls != want || got.Done != (want == 0) {
		s.t.Errorf("the progress of a drain is %+v, want %d polls left", got, want)
	}
}

func TestClosingServerKeepsItsPolls(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		s := newClosingServer(t, true)
		time.Sleep(29 * time.Second)
		s.expectPollsLeft(1)
		s.reply <- "message"
		s.poll("200 message")
		time.Sleep(time.Millisecond)
		s.expectPollsLeft(0)
		if got := resourcesOf(s.comet(s.loginServer)).pool.NumConns(); got != 0 {
			t.Errorf("%d connections keep the server from exiting, want 0", got)
		}
	})
}

func TestWhenAPollLeavesAServerThatRefusesConnections(t *testing.T) {
	for name, c := range map[string]struct {
		sharesSessions bool
		then           func(*closingServer)
		least, most    time.Duration
	}{
		"it stays closed":         {true, func(*closingServer) {}, 29 * time.Second, 31 * time.Second},
		"it falls silent":         {true, func(s *closingServer) { s.v.network.Heal(); s.host.Swallow() }, 0, 5 * time.Second},
		"it is killed":            {true, func(s *closingServer) { s.host.Kill() }, 0, time.Second},
		"sessions are not shared": {false, func(*closingServer) {}, 0, time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.NeedVirtualTime(t)
			testenv.Run(t, func(t *testing.T) {
				s := newClosingServer(t, c.sharesSessions)
				began := time.Now()
				c.then(s)
				s.poll("200 ")
				if took := time.Since(began); took < c.least || took > c.most {
					t.Errorf("the poll left after %v, want %v to %v", took, c.least, c.most)
				}
			})
		})
	}
}

func TestEndOfClosingSparesTheNextProcess(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		s := newClosingServer(t, true)
		s.v.network.Heal()
		s.untilState(s.loginServer, Healthy)
		next := s.begin("POST /cometd", connectBody("1", "next"))
		time.Sleep(40 * time.Second)
		s.reply <- "message"
		s.reply <- "message"
		s.poll("200 message")
		s.expect(next, "200 message")
		time.Sleep(time.Millisecond)
		if got := resourcesOf(s.comet(s.loginServer)).pool.NumConns(); got != 1 {
			t.Errorf("%d connections are kept, want only the newer one", got)
		}
	})
}

// In a thorough run, the poll is held in an event loop.
func TestClosingServerDeliversAndIsLeft(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		sessions := newBayeuxServer(time.Minute, "s")
		var isHeld atomic.Bool
		server := testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.UserAgent() != endpoint.CheckAgent {
				isHeld.Store(true)
			}
			sessions.ServeHTTP(w, r)
		}))
		t.Cleanup(server.Close)
		cfg := sharingSessions()
		cfg.Comets = []string{"http://" + server.Listener.Addr().String()}
		b := runBalancer(t, cfg, nil)
		b.until("the server is healthy", func() bool { return b.Comets()[0].State == Healthy.String() })
		held := make(chan *httpResult, 1)
		go func() { got, _ := b.do("POST", "/cometd", connectBody("1", "s")); held <- got }()
		b.until("the poll is held", isHeld.Load)
		server.Listener.Close()
		b.until("the server is down", func() bool { return b.Comets()[0].State == Down.String() })
		sessions.queue("s", "hello")
		if got := (<-held).body; !strings.Contains(got, "hello") {
			t.Errorf("the poll got %q, want the message", got)
		}
		b.until("no connection keeps the server from exiting", func() bool { return b.Comets()[0].Connections == 0 })
	})
}
