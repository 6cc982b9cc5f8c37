package balancer

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

const (
	connectWithoutHold = `{"id":"1","channel":"/meta/connect","clientId":"%[1]s","connectionType":"long-polling","advice":{"timeout":0}}`
	eventSourceConnect = `{"id":"1","channel":"/meta/connect","clientId":"%[1]s","connectionType":"eventsource"}`
	chatPublish        = `{"id":"p","channel":"/chat","clientId":"%[1]s","data":1}`
	serversOwnAnswer   = `[` + queued + `,{"id":"1","channel":"/meta/connect","successful":true}]`
)

// newSlowConnectServer responds to each connect after a delay, whether or not it is half-closed, and counts the connects.
func newSlowConnectServer(t *testing.T, delay time.Duration, connects *atomic.Int32) *fakeComet {
	return newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if strings.Contains(string(body), "/meta/connect") {
			connects.Add(1)
			select {
			case <-time.After(delay):
			case <-t.Context().Done():
			}
		}
		io.WriteString(w, serversOwnAnswer)
	})
}

func TestStopWaitsForAConnectThatAsksNotToBeHeld(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		messages     string
		comesInStop  bool
		wantConnects int32
	}{
		"timeout 0, in progress":              {connectWithoutHold, false, 1},
		"timeout 0 and a publish":             {chatPublish + "," + connectWithoutHold, false, 1},
		"timeout 0 and a publish, afterwards": {chatPublish + "," + connectWithoutHold, true, 1},
		"timeout 0, afterwards":               {connectWithoutHold, true, 0},
		"EventSource, in progress":            {eventSourceConnect, false, 1},
		"EventSource, afterwards":             {eventSourceConnect, true, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withAndWithoutFastPath(t, func(t *testing.T, fast bool) {
				var connects atomic.Int32
				server := newSlowConnectServer(t, time.Second, &connects)
				cfg := quickConfig()
				cfg.StopTime = time.Minute
				begin := startForStop
				if c.comesInStop {
					begin = startForHandOver // which keeps the idle connection open
				}
				b, stop := begin(t, fast, cfg, server)
				conn := b.connection()
				from := bufio.NewReader(conn)
				io.WriteString(conn, rawRequest(publishBody("p", server.clientID())))
				httpAnswer(t, from)
				if c.comesInStop {
					stop()
				}
				io.WriteString(conn, rawRequest(fmt.Sprintf("["+c.messages+"]", server.clientID())))
				if !c.comesInStop {
					b.until("the server has the connect", func() bool { return connects.Load() == 1 })
					stop()
				}
				_, got := httpAnswer(t, from)
				if isServersOwn := got == serversOwnAnswer; connects.Load() != c.wantConnects || isServersOwn != (c.wantConnects > 0) {
					t.Errorf("the server got %d connects and the client %s; want %d connects, and the server's answer to each", connects.Load(), got, c.wantConnects)
				}
			})
		})
	}
}

func TestStopRepliesInTimeIfTheServerHoldsSuchAConnect(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		var connects atomic.Int32
		server := newSlowConnectServer(t, time.Hour, &connects)
		cfg := quickConfig()
		cfg.StopTime = 5 * time.Second
		b, stop := startForStop(t, false, cfg, server)
		conn := b.connection()
		io.WriteString(conn, rawRequest(fmt.Sprintf("["+eventSourceConnect+"]", server.clientID())))
		b.until("the server has the connect", func() bool { return connects.Load() == 1 })
		began := time.Now()
		stop()
		_, got := httpAnswer(t, bufio.NewReader(conn))
		if took := time.Since(began); !strings.Contains(got, `"successful":true`) || took < 4*time.Second || took >= cfg.StopTime {
			t.Errorf("got %s after %v, want a successful reply just before %v", got, took, cfg.StopTime)
		}
	})
}

// The stop has half-closed the connection to a comet, so an error may be the result of that. Any other server means its error.
func TestWhoseLateErrorForAnUnheldConnectPassesInAStop(t *testing.T) {
	testenv.NeedVirtualTime(t)
	for name, c := range map[string]struct {
		isListed bool
		want     string
	}{
		"a comet's":         {false, `"successful":true`},
		"a listed server's": {true, "broken"},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				server := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
					io.Copy(io.Discard, r.Body)
					time.Sleep(time.Second)
					http.Error(w, "broken", http.StatusInternalServerError)
				})
				cfg, gossiping := quickConfig(), []*fakeComet{server}
				if c.isListed {
					cfg.Comets, gossiping = []string{server.url()}, nil
				}
				b, stop := startForStop(t, false, cfg, gossiping...)
				conn := b.connection()
				io.WriteString(conn, rawRequest(fmt.Sprintf("["+connectWithoutHold+"]", server.clientID())))
				b.until("the server has the connect", func() bool { return server.requests() == 1 })
				stop()
				if _, got := httpAnswer(t, bufio.NewReader(conn)); !strings.Contains(got, c.want) {
					t.Errorf("got %s, want %s", got, c.want)
				}
			})
		})
	}
}

// The wait counts from the start of the stop, but a connect that comes in its last tenth still gets a moment.
func TestUnheldConnectThatComesLateInAStop(t *testing.T) {
	testenv.NeedVirtualTime(t)
	for name, c := range map[string]struct {
		comesAfter, takes time.Duration
		wantsServersOwn   bool
	}{
		"held by the server": {2 * time.Second, time.Hour, false},
		"in the last tenth":  {4600 * time.Millisecond, 50 * time.Millisecond, true},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				server := newSlowConnectServer(t, c.takes, new(atomic.Int32))
				cfg := quickConfig()
				cfg.StopTime, cfg.Comets = 5*time.Second, []string{server.url()}
				b, stop := startForStop(t, false, cfg)
				conn := b.connection()
				request := rawRequest(fmt.Sprintf("["+eventSourceConnect+"]", server.clientID()))
				io.WriteString(conn, request[:len(request)-1])
				time.Sleep(time.Second)
				stop()
				time.Sleep(c.comesAfter)
				io.WriteString(conn, request[len(request)-1:])
				_, got := httpAnswer(t, bufio.NewReader(conn))
				if !strings.Contains(got, `"successful":true`) || (got == serversOwnAnswer) != c.wantsServersOwn {
					t.Errorf("got %s, want a successful reply, which is the server's: %v", got, c.wantsServersOwn)
				}
			})
		})
	}
}
