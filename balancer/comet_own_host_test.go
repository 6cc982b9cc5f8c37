package balancer

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/endpoint"
	"github.com/halleycomet/halley/internal/web/movewire"
)

const unknownSessionReply = `[{"id":"1","channel":"/meta/connect","successful":false,"error":"402::session_unknown"}]`

func TestOwnRequestsHaveTheServerNameAsHost(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		var orders atomic.Int32
		server := testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if host, _, _ := net.SplitHostPort(r.Host); host != "app.test" {
				t.Errorf("got the Host %q with the headers %v, want app.test and a port", r.Host, r.Header)
			}
			if r.Header.Get(movewire.Header) != "" {
				orders.Add(1)
			}
			io.WriteString(w, unknownSessionReply)
		}))
		a := &fakeComet{name: "a", tag: "12345678", addr: server.Listener.Addr().String()}
		members := gossipOf(a)
		members.View().Nodes[0].MoveKey = "key"
		cfg := quickConfig()
		cfg.CometTLS.ServerName = "app.test"
		b := runBalancer(t, cfg, members)
		if _, err := b.sendProbe(b.comet(a), time.Minute); err != nil {
			t.Errorf("got %v, want a response to the probe", err)
		}
		b.sendOrder(b.comet(a), order{verb: movewire.Report, timeout: time.Minute})
		if orders.Load() == 0 {
			t.Error("the server got no order")
		}
	})
}

func TestRefusedChecksOfAServingServerNameTheSetting(t *testing.T) {
	testenv.NeedVirtualTime(t)
	for _, tc := range []struct {
		status, want int
		isBayeux     bool
	}{{400, 1, false}, {400, 1, true}, {403, 1, false}, {421, 1, false}, {404, 0, false}, {500, 0, false}} {
		t.Run(fmt.Sprintf("%+v", tc), func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				var isRepaired atomic.Bool
				cfg := DefaultConfig()
				cfg.Check = "http"
				b, logs := inFrontOf(t, cfg, func(w http.ResponseWriter, r *http.Request) {
					if r.UserAgent() == endpoint.CheckAgent && !isRepaired.Load() {
						w.WriteHeader(tc.status)
					}
					answerOK(w, r)
				})
				expect := func(when string, inStatus, inLog int) {
					t.Helper()
					time.Sleep(3 * time.Second)
					shown, logged := strings.Join(b.Comets()[0].Warnings, "\n"), texts(logs)
					if strings.Count(shown, "comet-server-name") != inStatus || strings.Count(logged, "comet-server-name") != inLog {
						t.Errorf("%s: got the warnings %q and the log %q, want the setting %d and %d times", when, shown, logged, inStatus, inLog)
					}
				}
				expect("without visitors", 0, 0)
				if tc.isBayeux {
					b.post(publishBody("1", "abc"))
				} else {
					b.get("/")
				}
				expect("after a visit", tc.want, tc.want)
				isRepaired.Store(true)
				expect("after the repair", 0, tc.want)
			})
		})
	}
}
