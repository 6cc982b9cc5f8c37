package balancer

import (
	"bufio"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// Responses that set cookies go through a balancer with event loops and one without, as in TestApplicationRequestsBothWays.
func TestCookiesBothWays(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	needsFastPath(t)
	const exchanges = 200
	for seed, change := range []func(*Config){
		func(*Config) {},
		func(c *Config) { c.Cookie.Path = "/shop" },
		func(c *Config) { c.Cookie.Domain, c.Cookie.MaxAge = "site.test", 86400 },
		func(c *Config) { c.Cookie.SameSite, c.Cookie.Secure = "None", true },
		func(c *Config) { c.Routing.RouteCookie = "sid" },
	} {
		for _, isSecure := range []bool{false, true} {
			t.Run(fmt.Sprintf("seed %d, TLS %v", seed, isSecure), func(t *testing.T) {
				t.Parallel()
				servers := []*tap{newTap(t), newTap(t)}
				loop := startPath(t, true, isSecure, servers, change)
				handler := startPath(t, false, isSecure, servers, change)
				draw := exchangeDraw{Rand: rand.New(rand.NewPCG(uint64(seed), 2))}
				for _, c := range loop.fleet.Snapshot().Comets {
					draw.cookies = append(draw.cookies, sticky.Repin(c.NameTag, "0123456789ABCDEFGH"))
				}
				affinity := loop.snapshot().affinityCookie.Name
				boundInLoop := 0
				for range exchanges {
					method, request := draw.requestOfABrowser(affinity)
					response := draw.responseWithCookies()
					before := loop.fastAnswers()
					got := loop.exchange(method, request, response)
					mustBeAlike(t, got, handler.exchange(method, request, response))
					_, answer, _ := strings.Cut(got, "client:")
					binds := strings.Contains(answer, "Set-Cookie: "+affinity+"=")
					if binds && method == "GET" && !forbidsSharedCaches.MatchString(answer) {
						t.Fatalf("a shared cache may store the affinity cookie:\n%s", got)
					}
					if binds && loop.fastAnswers() > before {
						boundInLoop++
					}
				}
				if boundInLoop < exchanges/10 {
					t.Errorf("the loops added the affinity cookie to %d responses, want at least %d for a comparison", boundInLoop, exchanges/10)
				}
				mustBeAlike(t, loop.stopAndReport(), handler.stopAndReport())
			})
		}
	}
}

// forbidsSharedCaches does not match the directive private if that names headers.
var forbidsSharedCaches = regexp.MustCompile(`(?im)^Cache-Control:(.*,)? *(private|no-store) *(,|\r)`)

func (d exchangeDraw) requestOfABrowser(affinityName string) (method, request string) {
	method = oneOf(d.Rand, "GET", "GET", "GET", "POST")
	affinity, browser := affinityName+"="+oneOf(d.Rand, d.cookies...), "BAYEUX_BROWSER="+oneOf(d.Rand, d.cookies...)
	cookies := oneOf(d.Rand, affinity, "sid=1.node0; "+affinity, affinity+"; "+browser, browser, "sid=1.node1", "theme=dark")
	return method, method + " /shop/cart HTTP/1.1\r\nHost: h\r\nCookie: " + cookies + "\r\n" +
		d.someOf(map[string]int{"Accept: text/html": 60, "Sec-Fetch-Site: cross-site": 20}) + "Content-Length: 0\r\n\r\n"
}

func (d exchangeDraw) responseWithCookies() string {
	head := "HTTP/1.1 " + oneOf(d.Rand, "200 OK", "200 OK", "302 Found", "401 Unauthorized") + "\r\n"
	for range 1 + d.IntN(3) {
		head += oneOf(d.Rand, "Set-Cookie: ", "set-cookie:", "SET-COOKIE:  ") +
			oneOf(d.Rand, "sid=2", "sid=", `token="a b"`, "nameless", "BAYEUX_BROWSER=own", "XSRF-TOKEN=e30%3D") +
			oneOf(d.Rand, "", "; Path=/", "; path=/shop; HttpOnly", "; Domain=site.test", "; Max-Age=0", "; Max-Age=9999; HttpOnly",
				"; Expires=Thu, 01 Jan 2099 00:00:00 GMT", "; SameSite=None; Secure", "; Secure; Partitioned") + "\r\n"
	}
	for range d.IntN(3) {
		head += oneOf(d.Rand, "Cache-Control: ", "cache-control:") + oneOf(d.Rand, "private", "no-cache, private", "PRIVATE, max-age=0", "no-store",
			"no-cache", "public, max-age=60", "s-maxage=60", `private="Set-Cookie"`, "") + "\r\n"
	}
	head += d.someOf(map[string]int{`ETag: "1"`: 30, "Expires: 0": 10, "Keep-Alive: timeout=5": 20, "Content-Type: text/html": 70})
	return head + oneOf(d.Rand, "Content-Length: 2\r\n\r\nok", "Transfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n")
}

// A loop parses all its requests in the same memory. The response to a POST need not be private, so judging a page by a later POST
// would let a shared cache store the affinity cookie.
func TestLoopChoosesCookiesByTheRequestThatWasAnswered(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	release := make(chan struct{})
	server := newFakeComet(t, "a", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Set-Cookie", "sid=1")
		select {
		case <-release:
		case <-t.Context().Done():
		}
	})
	b := startWithComets(t, quickConfig(), server)
	b.syncLoops()
	page := b.connection()
	io.WriteString(page, rawPage)
	b.until("the server has the page", func() bool { return server.requests() == 1 })
	posts := len(b.fast.loops) // Each loop gets one.
	for range posts {
		io.WriteString(b.connection(), rawLogin)
	}
	b.until("the server has the posts", func() bool { return server.requests() == 1+posts })
	close(release)
	res, _ := httpAnswer(t, bufio.NewReader(page))
	if cookieIn(res.Header, "HALLEY_SERVER") == "" || !strings.Contains(res.Header.Get("Cache-Control"), "private") {
		t.Errorf("got the headers %v, want the affinity cookie in a private response", res.Header)
	}
}

// A reload holds its lock while it reads files, and a loop that waited for it would hold up all its clients.
func TestLoopNoticesAWiderCookieDuringAReload(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	login := func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Set-Cookie", "sid=1; Domain=example.com")
		w.Header().Set("Cache-Control", "private")
	}
	server := newFakeComet(t, "a", login)
	b := startWithFastPathIf(t, true, quickConfig(), server, newFakeComet(t, "b", login))
	b.syncLoops()
	b.live.mu.Lock()
	defer b.live.mu.Unlock()
	io.WriteString(b.connection(), "GET /page HTTP/1.1\r\nHost: h\r\n"+b.affinityOf(server)+"\r\n\r\n")
	until(t, "a loop has relayed the response", func() bool { return b.fastAnswers() == 1 })
	if b.live.widerCookie.Load() == nil {
		t.Error("overflow is on, want it off for the wider cookie")
	}
}
