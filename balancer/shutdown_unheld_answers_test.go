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
