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
