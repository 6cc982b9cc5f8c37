package balancer

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// newSiteWith starts a site that has a maintenance page, and an application with this handler.
func newSiteWith(t *testing.T, handler http.HandlerFunc) *site {
	t.Helper()
	v := newVirtualNet(t)
	server := &http.Server{Handler: handler}
	go server.Serve(v.listen("app"))
	t.Cleanup(func() { server.Close() })
	return newSite(t, []role{roleSorry}, func(cfg *Config) {
		cfg.Comets = append(cfg.Comets, "http://"+v.network.Host("app").Addr(80)+" name=app")
	})
}

func TestWhichResponsesShowThatAnApplicationWorks(t *testing.T) {
	for name, c := range map[string]struct {
		paths []string
		works bool
	}{
		"an error and a page":        {[]string{"/page", "/error"}, true},
		"an error and a static file": {[]string{"/static", "/error"}, false},
		"an error and a 404":         {[]string{"/missing", "/error"}, false},
		"no response":                {[]string{"/abort"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.NeedVirtualTime(t)
			testenv.Run(t, func(t *testing.T) {
				s := newSiteWith(t, func(w http.ResponseWriter, r *http.Request) {
					switch r.URL.Path {
					case "/cometd":
						io.WriteString(w, `[{"channel":"/meta/connect","successful":false}]`)
					case "/health", "/error":
						w.WriteHeader(http.StatusInternalServerError)
					case "/static":
						w.Header().Set("ETag", `"1"`)
					case "/missing":
						w.WriteHeader(http.StatusNotFound)
					case "/abort":
						panic(http.ErrAbortHandler)
					default:
						io.WriteString(w, "app")
					}
				})
				for _, path := range c.paths {
					s.newUser(0).load(path)
				}
				time.Sleep(time.Second)
				want := map[bool]string{true: "app", false: s.servers[0].name}[c.works]
				if got := s.newUser(1).load("/page"); got != want {
					t.Errorf("a visitor gets the page of %q, want %q", got, want)
				}
			})
		})
	}
}

func TestOnlyPollsOfKnownSessionsShowThatAServerWorks(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		s := newSiteWith(t, func(w http.ResponseWriter, r *http.Request) {
			switch body, _ := io.ReadAll(r.Body); {
			case strings.Contains(string(body), `"clientId":"known"`):
				io.WriteString(w, `[{"id":"1","channel":"/meta/connect","successful":true}]`)
			case strings.Contains(string(body), `"clientId":"lost"`):
				io.WriteString(w, `[{"id":"1","channel":"/meta/connect","successful":false,"error":"402::session_unknown"}]`)
			default:
				w.WriteHeader(http.StatusInternalServerError)
			}
		})
		u := s.newUser(0)
		for _, u.session = range []string{"lost", "known"} {
			u.poll()
			time.Sleep(time.Second)
			if got, want := s.CometsNamed("app")[0], u.session == "known"; strings.Contains(got.Explanation, "seems to serve users") != want {
				t.Errorf("after a poll of a %s session, got %q, want a server that serves users: %v", u.session, got.Explanation, want)
			}
		}
	})
}
