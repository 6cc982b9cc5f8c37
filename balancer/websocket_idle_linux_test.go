package balancer

import (
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// Jetty and Tomcat close a WebSocket with 1001 when it is idle, and also when they stop.
func TestGoingAwayKeepsTheSessionOnlyAtAServerThatWorks(t *testing.T) {
	t.Parallel()
	const lost = "2 402::session_unknown"
	for name, c := range map[string]struct {
		respond       http.HandlerFunc
		want          string
		needsRealTime bool
	}{
		"it works":                      {respond: respondWithTag(""), want: "close 1001"},
		"it is unavailable":             {respond: respondWithStatus(http.StatusServiceUnavailable), want: lost},
		"its application is undeployed": {respond: respondWithStatus(http.StatusNotFound), want: lost},
		"it is one of Halley's comets":  {respond: respondWithTag(probedTag), want: lost},
		"it has paused its connector":   {respond: func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }, want: lost, needsRealTime: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			needsFastPath(t)
			if c.needsRealTime {
				testenv.NeedRealTime(t)
			}
			s := &scriptedSocket{upgrades: make(chan net.Conn, 1)}
			var hasClosed atomic.Bool
			server := testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				io.Copy(io.Discard, r.Body)
				switch {
				case r.Header.Get("Upgrade") != "":
					rawSocket(s.upgrades)(w, r)
				case hasClosed.Load():
					c.respond(w, r)
				default:
					respondWithTag("")(w, r)
				}
			}))
			t.Cleanup(server.Close)
			cfg := quickConfig()
			cfg.CheckInterval = time.Hour // only the probe finds out what has become of the server
			cfg.Comets = []string{"http://" + server.Listener.Addr().String()}
			s.testBalancer = runBalancer(t, cfg, nil)
			s.until("the server is healthy", func() bool { return s.fleet.Snapshot().NumAccepting() == 1 })
			s.open("")
			s.sendToComet(connectBody("2", "session"))
			hasClosed.Store(true)
			s.comet.Write(wsframe.CloseFrame(wsframe.GoingAway))
			s.expectFrame(c.want)
		})
	}
}
