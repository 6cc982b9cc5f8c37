package chaos

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/crowd/crowdtest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// denyHandshake answers like CometD with a policy that finds no login.
func denyHandshake(w http.ResponseWriter, r *http.Request) {
	answer := func(request []byte) []byte {
		if bytes.Contains(request, []byte("/meta/connect")) {
			return []byte(`[{"channel":"/meta/connect","successful":false,"error":"402::Unknown client","advice":{"reconnect":"handshake"}}]`)
		}
		return []byte(`[{"channel":"/meta/handshake","successful":false,"error":"403::Handshake denied","advice":{"reconnect":"none"}}]`)
	}
	if r.Method == http.MethodPost {
		request, _ := io.ReadAll(r.Body)
		w.Write(answer(request))
		return
	}
	conn, err := new(websocket.Upgrader).Upgrade(w, r, nil)
	if err != nil {
		return
	}
	defer conn.Close()
	for {
		kind, request, err := conn.ReadMessage()
		if err != nil || conn.WriteMessage(kind, answer(request)) != nil {
			return
		}
	}
}

func TestClientsLogInAgain(t *testing.T) {
	for name, deny := range map[string]http.Handler{
		"policy":   http.HandlerFunc(denyHandshake),
		"status":   http.RedirectHandler("/", http.StatusUnauthorized),
		"redirect": http.RedirectHandler("/login.html", http.StatusFound),
		"page":     http.RedirectHandler("/", http.StatusOK),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				server := crowdtest.New(t)
				var logins sync.Map // by cookie
				denied := make(chan struct{})
				noteDenial := sync.OnceFunc(func() { close(denied) })
				front := testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					switch _, known := logins.Load(r.Header.Get("Cookie")); {
					case r.URL.Path == "/login":
						logins.Store(r.URL.RawQuery, true)
						w.Header().Set("Set-Cookie", r.URL.RawQuery)
					case known:
						server.ServeHTTP(w, r)
					default:
						deny.ServeHTTP(w, r)
						noteDenial()
					}
				}))
				cfg := quickConfig(front.URL + "/cometd")
				cfg.Login, cfg.Duration = crowd.Login{"/login?user={n}"}, 2*time.Second
				cfg.Plan = []Planned{{Act: act(func() {
					for n := range cfg.Clients {
						if n == cfg.Clients/2 {
							<-denied // a poll of the first half has ended, and its next connect came without a login
						}
						logins.Delete("user=" + strconv.Itoa(n+1))
					}
					server.Forget(func(subscription string, _ int) bool { return subscription != "" })
				})}}
				r := mustRun(t, cfg)
				if r.Troubles["lost its login"] != cfg.Clients || r.Total.Away != 0 {
					t.Errorf("%d are away; %v", r.Total.Away, r.Troubles)
				}
			})
		})
	}
}

func TestLoginThatNeverWorksEndsTheRun(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		s := testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/login" {
				w.WriteHeader(http.StatusForbidden)
			}
		}))
		cfg := quickConfig(s.URL)
		cfg.Login = crowd.Login{"/login"}
		if _, err := Run(testenv.Context(t), cfg); !errors.Is(err, ErrDenied) {
			t.Error(err)
		}
	})
}

func TestOnlyJavaNamesItsFormerSessionInAHandshake(t *testing.T) {
	for like, want := range map[Like][]string{LikeJava: {"", "s"}, LikeJavaScript: {"", ""}, LikeFaye: {"", ""}} {
		testenv.Run(t, func(t *testing.T) {
			var got []string
			c := newLoneClient(t, Kind{Transport: crowd.LongPolling, Like: like}, func(m *bayeux.Message) string {
				got = append(got, m.ClientID)
				return successful(m, "")
			})
			if err := errors.Join(c.Handshake(), c.Handshake()); err != nil || !slices.Equal(got, want) {
				t.Errorf("%s: got the clientIds %q and the error %v, want %q", like, got, err, want)
			}
		})
	}
}
