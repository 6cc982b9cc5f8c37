package balancer

import (
	"cmp"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/fasthttp/websocket"
	"github.com/halleycomet/halley/internal/web/sticky"
)

const acceptHTML = "Accept: text/html,*/*"

// newPageServer answers with its name, and with the headers in the query.
func newPageServer(t *testing.T, name string) *fakeComet {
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

// cookieIn returns the value that an answer gives a cookie.
func cookieIn(h http.Header, name string) string {
	for _, c := range (&http.Response{Header: h}).Cookies() {
		if c.Name == name {
			return c.Value
		}
	}
	return ""
}

func (r *running) pinOf(c *fakeComet) string {
	return "Cookie: HALLEY_SERVER=" + sticky.NewCookie(r.comet(c).NameTag)
}

func TestWhichAnswersPin(t *testing.T) {
	t.Parallel()
	a := newPageServer(t, "a")
	b := listing(t, quick(), a)
	const login, control = "Set-Cookie: sid=1", "Cache-Control: "
	away := "Cookie: HALLEY_SERVER=" + sticky.NewCookie("faraway1")
	for name, c := range map[string]struct {
		method, path, asks, says string
		pins                     bool
		control                  string
	}{
		"dynamic page":        {asks: acceptHTML, pins: true, control: "private"},
		"page not to be kept": {asks: acceptHTML, says: control + "No-Store", pins: true, control: "No-Store"},
		"static page":         {asks: acceptHTML, says: "Etag: \"1\""},
		"public page":         {asks: acceptHTML, says: control + "max-age=60", control: "max-age=60"},
		"page that expires":   {asks: acceptHTML, says: "Expires: Thu, 01 Jan 2099 00:00:00 GMT"},
		"public login":        {asks: acceptHTML, says: login + "\n" + control + "public, max-age=5, s-maxage=9", pins: true, control: "private, max-age=5"},
		"Jetty's login":       {says: login + "\nExpires: Thu, 01 Jan 1970 00:00:00 GMT", pins: true, control: "private"},
		"file with a cookie":  {says: login + "\n" + control + "public", control: "public"},
		"file of a user":      {asks: "Cookie: sid=1"},
		"form of a user":      {method: "POST", asks: "Cookie: sid=1", pins: true},
		"script's form":       {method: "POST", asks: "Host: h\nOrigin: https://h", pins: true},
		"program":             {method: "POST"},
		"Java program":        {asks: acceptHTML + "\nUser-Agent: Java/17"},
		"error":               {path: "/missing", asks: acceptHTML},
		"another site's form": {method: "POST", asks: acceptHTML + "\nSec-Fetch-Site: cross-site"},
		"pinned":              {asks: b.pinOf(a) + "\n" + acceptHTML},
		"renewal":             {asks: b.pinOf(a), says: login, pins: true, control: "private"},
		"page for a CDN":      {asks: acceptHTML, says: control + "private\nSurrogate-Control: max-age=9", control: "private"},
		"stand-in":            {asks: acceptHTML + "\n" + away},
		"login at a stand-in": {asks: away, says: login, pins: true, control: "private"},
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
		if pins := cookieIn(got.header, cookie) != ""; pins != c.pins || strings.Join(got.header["Cache-Control"], "|") != c.control {
			t.Errorf("%s: %v", name, got.header)
		}
	}
}

// New browsers behind one address spread, and each finds its server at another balancer that knows one more.
func TestBrowsersSpreadAndStay(t *testing.T) {
	t.Parallel()
	a, c := newPageServer(t, "a"), newPageServer(t, "c")
	first, second := listing(t, quick(), a, c), listing(t, quick(), a, c, newPageServer(t, "d"))
	users, programs := map[string]int{}, map[string]int{}
	for range 200 {
		login := first.get("/?Set-Cookie=sid=1", acceptHTML)
		users[login.body]++
		programs[first.get("/").body]++
		for _, name := range []string{"HALLEY_SERVER", "BAYEUX_BROWSER"} { // earlier releases know only the second
			cookies := "Cookie: sid=1; " + name + "=" + cookieIn(login.header, name)
			if page, session := second.get("/", cookies).body, second.post(handshake, cookies).body; page != login.body || session != login.body {
				t.Fatalf("by %s: logged in at %s, page at %s, handshake at %s", name, login.body, page, session)
			}
		}
	}
	if min(users["a"], users["c"]) < 80 || len(programs) != 1 {
		t.Errorf("browsers %v, programs %v", users, programs)
	}
}

// Sessions from before the switch go on, on the fast path too, and an upgrade pins their browser.
func TestRouteCookie(t *testing.T) {
	t.Parallel()
	a, c := newPageServer(t, "a"), newPageServer(t, "c")
	cfg := quick()
	cfg.Comets, cfg.Routing.RouteCookie = []string{a.url() + " name=a", c.url() + " name=c"}, "JSESSIONID"
	b := run(t, cfg, nil)
	for _, server := range []*fakeComet{a, c} {
		cookies := "Cookie: BAYEUX_BROWSER=own; JSESSIONID=1x." + server.name
		if got := b.post(connect("1", "old"), cookies).body; got != server.name {
			t.Errorf("a poll for %s went to %s", server.name, got)
		}
		conn, resp, err := websocket.DefaultDialer.Dial("ws://"+b.addr+"/cometd", http.Header{"Cookie": {cookies[len("Cookie: "):]}})
		if err != nil {
			t.Fatal(err)
		}
		conn.Close()
		if got := b.get("/", "Cookie: HALLEY_SERVER="+cookieIn(resp.Header, "HALLEY_SERVER")).body; got != server.name {
			t.Errorf("a page for %s went to %s", server.name, got)
		}
	}
}

// Another server would deny the handshake for good.
func TestPinnedHandshakeWaitsForItsServer(t *testing.T) {
	t.Parallel()
	a, c := newPageServer(t, "a"), newPageServer(t, "c")
	cfg := quick()
	cfg.Limits.Comet.MaxConns, cfg.Limits.Comet.MaxQueue = 1, 0
	b := listing(t, cfg, a, c)
	full, _ := backendOf(b.comet(a)).limits.enter(useTunnel)
	defer full.leave()
	for range 2 { // it turns out to be full, and is known to be
		if got := b.post(handshake, b.pinOf(a)).one(t); !got.advises("handshake") {
			t.Errorf("%+v", got)
		}
	}
}

// nginx speaks HTTP/1.0 to what is behind it, unless it is told otherwise.
func TestPinInAStreamedAnswerToHTTP10(t *testing.T) {
	t.Parallel()
	b, r := recording(t)
	r.answer.Store("HTTP/1.1 200 OK\r\nSet-Cookie: sid=1\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n")
	if got := b.raw("GET / HTTP/1.0\r\nHost: h\r\n\r\n"); !strings.Contains(got, "HALLEY_SERVER=") || !strings.HasSuffix(got, "\r\nok") {
		t.Errorf("%q", got)
	}
}

// Another tab may just have logged in at another server.
func TestFirstPageWithoutALoginLeavesThePinAlone(t *testing.T) {
	t.Parallel()
	if got := listing(t, quick(), newPageServer(t, "a")).get("/", acceptHTML); cookieIn(got.header, "HALLEY_SERVER") != "" {
		t.Error(got.header)
	}
}

func TestApplicationsOfOneHostHaveTheirOwnPins(t *testing.T) {
	t.Parallel()
	a, c := DefaultConfig().Cookie, DefaultConfig().Cookie
	a.Path, c.Path = "/a/cometd", "/c/cometd"
	if pin := serverCookieOf(a); pin.Name == serverCookieOf(c).Name || pin.Path != "/" {
		t.Errorf("%+v", pin)
	}
}
