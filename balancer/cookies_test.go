package balancer

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/balancer/internal/limit"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// A new browser gets its cookie with the answer, and the comet sees the same value.
func TestCookieIsMinted(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		var seen string
		a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) { seen = r.Header.Get("Cookie"); answerOK(w, r) })
		b := startWithComets(t, quickConfig(), a)
		got := b.post(handshakeBody, "Cookie: lang=de")
		value := strings.TrimPrefix(strings.Split(got.header.Get("Set-Cookie"), ";")[0], "BAYEUX_BROWSER=")
		tag, _, valid := sticky.SplitCookie(value)
		if !valid || tag != b.comet(a).NameTag {
			t.Fatalf("Set-Cookie %q", got.header.Get("Set-Cookie"))
		}
		if seen != "lang=de; BAYEUX_BROWSER="+value {
			t.Errorf("the comet saw %q", seen)
		}
		got = b.post(connectBody("2", "x"), "Cookie: BAYEUX_BROWSER="+value)
		if got.header.Get("Set-Cookie") != "" || seen != "BAYEUX_BROWSER="+value {
			t.Errorf("later: %q, the comet saw %q", got.header.Get("Set-Cookie"), seen)
		}
	})
}

// Cookies are minted, set and shown to the comet only when the key is on.
func TestCookieKeyOff(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newFakeComet(t, "a", answerOK)
		for _, on := range []bool{true, false} {
			cfg := quickConfig()
			cfg.Keys.Cookie = on
			b := runBalancer(t, cfg, gossipOf(a))
			got := b.post(handshakeBody)
			if set := got.header.Get("Set-Cookie") != ""; set != on {
				t.Errorf("key on %v: %s", on, fmt.Sprint(got.header))
			}
		}
	})
}

// The comet of an own fleet names itself in the cookie of the 101; a tagged cookie
// decides where an upgrade goes.
func TestTunnelCookie(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a, c := newFakeComet(t, "a", echoSocket), newFakeComet(t, "c", echoSocket)
		cfg := quickConfig()
		cfg.Place = fleet.PlaceIP // without a cookie, the WebSocket would find its session by the clientId alone
		b := runBalancer(t, cfg, gossipOf(a, c))
		_, resp, err := socketDialer(t).Dial("ws://"+b.addr+"/cometd", nil)
		if err != nil {
			t.Fatal(err)
		}
		set := strings.TrimPrefix(strings.Split(resp.Header.Get("Set-Cookie"), ";")[0], "BAYEUX_BROWSER=")
		if tag, _, ok := sticky.SplitCookie(set); !ok || (tag != b.comet(a).NameTag && tag != b.comet(c).NameTag) {
			t.Errorf("Set-Cookie %q", resp.Header.Get("Set-Cookie"))
		}
		for _, own := range []*fakeComet{a, c} {
			before := own.requests()
			b.dial("/cometd", "Cookie: BAYEUX_BROWSER="+sticky.NewCookie(b.comet(own).NameTag))
			if own.requests() != before+1 {
				t.Errorf("the upgrade did not go to %s", own.name)
			}
		}
	})
}

// Faye in Node handshakes while its upgrade is under way, and CometD insists on the cookie of the handshake.
func TestUpgradeWithoutUserAgentGetsNoCookie(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b := startWithComets(t, quickConfig(), newFakeComet(t, "a", echoSocket))
		for agent, want := range map[string]int{"": 0, "Mozilla/5.0": 1} {
			conn, res, err := socketDialer(t).Dial("ws://"+b.addr+"/cometd", http.Header{"User-Agent": {agent}})
			if err != nil {
				t.Fatal(err)
			}
			conn.Close()
			if got := res.Cookies(); len(got) != want {
				t.Errorf("User-Agent %q got the cookies %v, want %d", agent, got, want)
			}
		}
	})
}

// An upgrade whose comet is down gets a cookie for another comet, and stays there when the old one returns.
func TestTunnelStaysWhereItWasLed(t *testing.T) {
	t.Parallel()
	for _, gossips := range []bool{true, false} {
		t.Run(fmt.Sprint("gossips ", gossips), func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				a, other := newFakeComet(t, "a", echoSocket), newFakeComet(t, "b", echoSocket)
				var b *testBalancer
				if gossips {
					b = runBalancer(t, quickConfig(), gossipOf(a, other))
				} else {
					b = startWithComets(t, quickConfig(), a, other)
				}
				cookie := "BAYEUX_BROWSER=" + sticky.NewCookie(b.comet(a).NameTag)
				upgrade := func(when string) {
					before := other.requests()
					conn, resp, err := socketDialer(t).Dial("ws://"+b.addr+"/cometd", http.Header{"Cookie": {cookie}})
					if err != nil {
						t.Fatal(err)
					}
					conn.Close()
					if other.requests() != before+1 {
						t.Errorf("%s: it was not led to the other", when)
					}
					if set := resp.Header.Get("Set-Cookie"); set != "" {
						cookie, _, _ = strings.Cut(set, ";")
					}
				}
				a.kill()
				b.untilState(a, lifecycle.Down)
				upgrade("its comet is down")
				a.start(a.addr)
				b.untilState(a, lifecycle.Healthy)
				upgrade("its comet is back")
			})
		})
	}
}

const acceptHTML = "Accept: text/html,*/*"

// newAppServer answers with its name, and with the headers in the query.
func newAppServer(t *testing.T, name string) *fakeComet {
	return newFakeComet(t, name, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") != "" {
			echoSocket(w, r)
			return
		}
		for header, values := range r.URL.Query() {
			w.Header()[header] = values
		}
		if r.URL.Path == "/missing" {
			w.WriteHeader(http.StatusNotFound)
		}
		io.WriteString(w, name)
	})
}

func TestWhichAnswersPin(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newAppServer(t, "a")
		b := startWithComets(t, quickConfig(), a)
		const login, control = "Set-Cookie: sid=1", "Cache-Control: "
		away := "Cookie: HALLEY_SERVER=" + sticky.NewCookie("faraway1")
		for name, c := range map[string]struct {
			method, path, asks, says string
			affinities               bool
			control                  string
		}{
			"dynamic page":        {asks: acceptHTML, affinities: true, control: "private"},
			"page not to be kept": {asks: acceptHTML, says: control + "No-Store", affinities: true, control: "No-Store"},
			"static page":         {asks: acceptHTML, says: "Etag: \"1\""},
			"public page":         {asks: acceptHTML, says: control + "max-age=60", control: "max-age=60"},
			"page that expires":   {asks: acceptHTML, says: "Expires: Thu, 01 Jan 2099 00:00:00 GMT"},
			"public login":        {asks: acceptHTML, says: login + "\n" + control + "public, max-age=5, s-maxage=9", affinities: true, control: "private, max-age=5"},
			"Jetty's login":       {says: login + "\nExpires: Thu, 01 Jan 1970 00:00:00 GMT", affinities: true, control: "private"},
			"file with a cookie":  {says: login + "\n" + control + "public", control: "public"},
			"file of a user":      {asks: "Cookie: sid=1"},
			"form of a user":      {method: "POST", asks: "Cookie: sid=1", affinities: true},
			"script's form":       {method: "POST", asks: "Host: h\nOrigin: https://h", affinities: true},
			"program":             {method: "POST"},
			"Java program":        {asks: acceptHTML + "\nUser-Agent: Java/17"},
			"error":               {path: "/missing", asks: acceptHTML},
			"another site's form": {method: "POST", asks: acceptHTML + "\nSec-Fetch-Site: cross-site"},
			"pinned":              {asks: b.affinityOf(a) + "\n" + acceptHTML},
			"renewal":             {asks: b.affinityOf(a), says: login, affinities: true, control: "private"},
			"page for a CDN":      {asks: acceptHTML, says: control + "private\nSurrogate-Control: max-age=9", control: "private"},
			"stand-in":            {asks: acceptHTML + "\n" + away},
			"login at a stand-in": {asks: away, says: login, affinities: true, control: "private"},
			"form at a stand-in":  {method: "POST", asks: away},
		} {
			says := url.Values{}
			for line := range strings.Lines(c.says) {
				header, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
				says.Add(header, value)
			}
			got, err := b.do(cmp.Or(c.method, "GET"), cmp.Or(c.path, "/")+"?"+says.Encode(), "", strings.Split(cmp.Or(c.asks, "X: y"), "\n")...)
			if err != nil {
				t.Fatal(err)
			}
			cookie := "HALLEY_SERVER"
			if !strings.Contains(c.asks+c.says, "Cookie") && cookieIn(got.header, cookie) == "" {
				cookie = "BAYEUX_BROWSER"
			}
			if affinities := cookieIn(got.header, cookie) != ""; affinities != c.affinities || strings.Join(got.header["Cache-Control"], "|") != c.control {
				t.Errorf("%s: %v", name, got.header)
			}
		}
	})
}

// New browsers behind one address spread, and each finds its server at another balancer that knows one more.
func TestBrowsersSpreadAndStay(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a, c := newAppServer(t, "a"), newAppServer(t, "c")
		first, second := startWithComets(t, quickConfig(), a, c), startWithComets(t, quickConfig(), a, c, newAppServer(t, "d"))
		users, programs := map[string]int{}, map[string]int{}
		for range 200 {
			login := first.get("/?Set-Cookie=sid=1", acceptHTML)
			users[login.body]++
			programs[first.get("/").body]++
			for _, name := range []string{"HALLEY_SERVER", "BAYEUX_BROWSER"} {
				cookies := "Cookie: sid=1; " + name + "=" + cookieIn(login.header, name)
				if page, session := second.get("/", cookies).body, second.post(handshakeBody, cookies).body; page != login.body || session != login.body {
					t.Fatalf("by %s: logged in at %s, page at %s, handshake at %s", name, login.body, page, session)
				}
			}
		}
		if min(users["a"], users["c"]) < 65 || len(programs) != 1 {
			t.Errorf("browsers %v, programs %v", users, programs)
		}
	})
}

// Sessions from before the switch go on, on the fast path too, and an upgrade binds their browser.
func TestRouteCookie(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a, c := newAppServer(t, "a"), newAppServer(t, "c")
		cfg := quickConfig()
		cfg.Comets, cfg.Routing.RouteCookie = []string{a.url() + " name=a", c.url() + " name=c"}, "JSESSIONID"
		b := runBalancer(t, cfg, nil)
		for _, server := range []*fakeComet{a, c} {
			cookies := "Cookie: BAYEUX_BROWSER=own; JSESSIONID=1x." + server.name
			if got := b.post(connectBody("1", "old"), cookies).body; got != server.name {
				t.Errorf("a poll for %s went to %s", server.name, got)
			}
			conn, resp, err := socketDialer(t).Dial("ws://"+b.addr+"/cometd", http.Header{"Cookie": {cookies[len("Cookie: "):]}})
			if err != nil {
				t.Fatal(err)
			}
			conn.Close()
			if got := b.get("/", "Cookie: HALLEY_SERVER="+cookieIn(resp.Header, "HALLEY_SERVER")).body; got != server.name {
				t.Errorf("a page for %s went to %s", server.name, got)
			}
		}
	})
}

// Another server would deny the handshake for good.
func TestBoundHandshakeWaitsForItsServer(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a, c := newAppServer(t, "a"), newAppServer(t, "c")
		cfg := quickConfig()
		cfg.Limits.Comet.MaxConns, cfg.Limits.Comet.MaxQueue = 1, 0
		b := startWithComets(t, cfg, a, c)
		full, _ := resourcesOf(b.comet(a)).permits.TryAcquire(limit.ForTunnel)
		defer full.Release()
		for range 2 { // it turns out to be full, and is known to be
			if got := b.post(handshakeBody, b.affinityOf(a)).one(t); !got.advises("handshake") {
				t.Errorf("%+v", got)
			}
		}
	})
}

// nginx speaks HTTP/1.0 to what is behind it, unless it is told otherwise.
func TestAffinityInAStreamedAnswerToHTTP10(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b, r := startWithRecorder(t)
		r.answer.Store("HTTP/1.1 200 OK\r\nSet-Cookie: sid=1\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n")
		if got := b.raw("GET / HTTP/1.0\r\nHost: h\r\n\r\n"); !strings.Contains(got, "HALLEY_SERVER=") || !strings.HasSuffix(got, "\r\nok") {
			t.Errorf("%q", got)
		}
	})
}

// Another tab may just have logged in at another server.
func TestFirstPageWithoutALoginLeavesTheAffinityCookieAlone(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		if got := startWithComets(t, quickConfig(), newAppServer(t, "a")).get("/", acceptHTML); cookieIn(got.header, "HALLEY_SERVER") != "" {
			t.Error(got.header)
		}
	})
}

func TestApplicationsOfOneHostHaveTheirOwnAffinity(t *testing.T) {
	t.Parallel()
	a, c := DefaultConfig().Cookie, DefaultConfig().Cookie
	a.Path, c.Path = "/a/cometd", "/c/cometd"
	if affinity := affinityCookieOf(a); affinity.Name == affinityCookieOf(c).Name || affinity.Path != "/" {
		t.Errorf("%+v", affinity)
	}
}

// A shared cache may update its copy of a page with the headers of a response to HEAD.
func TestResponseToHeadIsMadePrivateForTheAffinityCookie(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startWithComets(t, quickConfig(), newFakeComet(t, "a", func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Set-Cookie", "sid=1") }))
		got, err := b.do(http.MethodHead, "/page", "")
		if err != nil {
			t.Fatal(err)
		}
		if cookieIn(got.header, "HALLEY_SERVER") == "" || !strings.Contains(got.header.Get("Cache-Control"), "private") {
			t.Errorf("got the headers %v, want the affinity cookie in a private response", got.header)
		}
	})
}
