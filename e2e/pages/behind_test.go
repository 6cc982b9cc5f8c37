//go:build e2e

package pages

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// Each snippet carries CometD's client to the balancer, with either choice of path, and keeps Windows logins apart.
func TestBehindAProxy(t *testing.T) {
	p := open(t, "reference/from-haproxy.md", "69")
	p.here(p.text) // reserves the ports for longer than a subtest
	comet := cloud.New(t).Comet("a", "--path", peer.WebappPath)
	serveWithConnectionLogins(t, comet.Listen, p.here("10.0.0.1:8080"), p.here("10.0.0.2:8080"))
	blocks := p.blocks("### Start the balancer")
	p.file(blocks[0])
	p.run(blocks[1])
	p.awaitListener("127.0.0.1:8080")
	p.awaitTwoServers()
	p.writeNginxMain("front.conf")
	for proxy, arguments := range map[string]string{"HAProxy": " -db -f front.cfg", "nginx": " -p . -e stderr -c main.conf"} {
		for _, path := range []string{"/app/", peer.WebappPath} {
			t.Run(proxy+path, func(t *testing.T) {
				p := *p
				p.tb = t
				testenv.Need(t, strings.ToLower(proxy))
				program, err := testenv.System(strings.ToLower(proxy))
				if err != nil {
					t.Fatal(err)
				}
				p.file(p.blocks("### Behind " + proxy)[0], "/app/", path)
				defer p.run(program + arguments).Stop(proc.Patience)
				p.awaitListener("10.0.0.5:80")
				p.followConsole(p.blocks("### Check the result")[0])
				origin := "http://" + p.here("10.0.0.5:80")
				for _, transport := range []string{peer.LongPolling, peer.WebSocket} {
					c := peer.Start(t, peer.Options{Project: peer.JavaScript(), URL: origin + peer.WebappPath, Transport: transport})
					c.Subscribe("/self")
					c.Subscribed(proc.Patience, 0, "/self")
					c.Publish("/self", "1", "1")
					c.Message(proc.Patience, 0, "/self", "1")
					if got := c.Transport(); got != transport {
						t.Errorf("connected over %s, want %s", got, transport)
					}
				}
				if path == "/app/" {
					checkLoginsStayApart(t, origin)
				}
			})
		}
	}
}

// serveWithConnectionLogins serves an application in which Authorization holds for its connection. /app/me names the user,
// and a comet serves all else.
func serveWithConnectionLogins(t *testing.T, comet string, addresses ...string) {
	var users sync.Map // by remote address
	routes := http.NewServeMux()
	routes.Handle("/", httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: comet}))
	routes.HandleFunc("/app/me", func(w http.ResponseWriter, r *http.Request) {
		if credentials := r.Header.Get("Authorization"); credentials != "" {
			users.Store(r.RemoteAddr, credentials)
		}
		user, _ := users.LoadOrStore(r.RemoteAddr, "")
		fmt.Fprint(w, user)
	})
	server := &http.Server{Handler: routes, ConnState: func(c net.Conn, state http.ConnState) {
		if state == http.StateNew {
			users.Delete(c.RemoteAddr().String())
		}
	}}
	t.Cleanup(func() { server.Close() })
	for _, address := range addresses {
		ln, err := net.Listen("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		go server.Serve(ln)
	}
}

func checkLoginsStayApart(t *testing.T, origin string) {
	browsers := map[string]*http.Transport{"Negotiate ann": {}, "": {}}
	for range 10 {
		for credentials, browser := range browsers {
			request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, origin+"/app/me", nil)
			request.Header.Set("Authorization", credentials)
			response, err := browser.RoundTrip(request)
			if err != nil {
				t.Fatal(err)
			}
			got, _ := io.ReadAll(response.Body)
			response.Body.Close()
			if string(got) != credentials {
				t.Fatalf("served as %q, want %q", got, credentials)
			}
		}
	}
}
