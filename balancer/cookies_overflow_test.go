package balancer

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// Requests other than a GET of a top-level page may never get the affinity cookie, so they must stay at the server of their address.
func TestOnlyTopLevelPagesOfALargeOfficeSpread(t *testing.T) {
	for name, c := range map[string]struct {
		method, headers string
		servers         int
	}{
		"page":            {"GET", acceptHTML, 2},
		"page over HTTPS": {"GET", acceptHTML + "\r\nSec-Fetch-Dest: document", 2},
		"frame":           {"GET", acceptHTML + "\r\nSec-Fetch-Dest: iframe", 1},
		"form":            {"POST", acceptHTML + "\r\nContent-Length: 0", 1},
		"script":          {"GET", "Accept: */*", 1},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.NeedVirtualTime(t)
			testenv.Run(t, func(t *testing.T) {
				v := newVirtualNet(t)
				cfg := DefaultConfig()
				cfg.Comets = []string{v.comet("a", application("a")).url(), v.comet("b", application("b")).url()}
				_, conn := v.run(cfg, nil)
				got := map[string]int{}
				for range 100 {
					io.WriteString(conn, c.method+" / HTTP/1.1\r\nHost: h\r\n"+c.headers+"\r\n\r\n")
					_, server := httpAnswer(t, bufio.NewReader(conn))
					got[server]++
				}
				if len(got) != c.servers || got["a"]+got["b"] != 100 {
					t.Errorf("the requests went to %v, want %d servers", got, c.servers)
				}
			})
		})
	}
}

// A request with a login but without the affinity cookie is routed by its address, so the login has to be there.
func TestNoOverflowWhileALoginReachesFurtherThanTheAffinityCookie(t *testing.T) {
	for attributes, widenAffinity := range map[string]func(*Config){
		"Domain=example.com":                              func(c *Config) { c.Cookie.Domain = "example.com" },
		"Max-Age=7200; HttpOnly":                          func(c *Config) { c.Cookie.MaxAge = 7200 },
		"Expires=Sat, 01 Jan 2000 00:20:00 GMT; HttpOnly": func(c *Config) { c.Cookie.MaxAge = 1200 }, // virtual time begins that day
		"SameSite=None; Secure": func(c *Config) {
			c.Cookie.SameSite = "None"
			c.Cookie.Secure = true
		},
	} {
		t.Run(attributes, func(t *testing.T) {
			testenv.NeedVirtualTime(t)
			testenv.Run(t, func(t *testing.T) {
				v := newVirtualNet(t)
				server := func(name string) string {
					return v.comet(name, func(w http.ResponseWriter, r *http.Request) {
						if r.URL.Path == "/login" {
							w.Header().Set("Set-Cookie", "sid=1; "+attributes)
						}
						io.WriteString(w, name)
					}).url()
				}
				cfg := DefaultConfig()
				cfg.Comets = []string{server("a"), server("b")}
				cfg.CheckInterval = time.Minute
				b, conn := v.run(cfg, nil)
				get := func(path string) string {
					io.WriteString(conn, "GET "+path+" HTTP/1.1\r\nHost: h\r\n"+acceptHTML+"\r\n\r\n")
					_, name := httpAnswer(t, bufio.NewReader(conn))
					return name
				}
				got := map[string]int{} // the office's browsers so far, by server
				officeMustUse := func(want int, when string) {
					t.Helper()
					for range 100 {
						got[get("/")]++
					}
					if len(got) != want {
						t.Errorf("%s, the office went to %v, want %d servers", when, got, want)
					}
				}
				reload := func() {
					t.Helper()
					if _, _, err := b.Reload(cfg); err != nil {
						t.Fatal(err)
					}
				}

				get("/login")
				if got := fmt.Sprint(b.Comets()[0].Warnings); !strings.Contains(got, "overflow is off") {
					t.Errorf("got the warnings %s, want one that says that overflow is off", got)
				}
				officeMustUse(1, "after a login")
				for range 30 {
					time.Sleep(time.Minute)
					get("/") // keeps the connection open
				}
				cfg.Cookie.HTTPOnly = false
				reload()
				officeMustUse(1, "after the warning has ended, and a reload that does not widen the pin")
				widenAffinity(&cfg)
				reload()
				get("/login")
				officeMustUse(2, "with a wider pin")
			})
		})
	}
}
