package balancer

import (
	"bufio"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// The attributes of the two forms of a cookie.
const (
	plainForm     = "; Path=/; HttpOnly"
	crossSiteForm = plainForm + "; Secure; SameSite=None; Partitioned"
)

func fromAnotherSite(more ...string) []string {
	return append(more, "Sec-Fetch-Site: cross-site", "X-Forwarded-Proto: https")
}

// expectForms checks that a response sets a cookie in these forms, all with the same value, and returns that value.
func expectForms(t *testing.T, h http.Header, name string, forms ...string) (value string) {
	t.Helper()
	value = cookieIn(h, name)
	var want []string
	for _, form := range forms {
		want = append(want, name+"="+value+form)
	}
	got := slices.DeleteFunc(slices.Clone(h.Values("Set-Cookie")), func(line string) bool { return !strings.HasPrefix(line, name+"=") })
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	return value
}

func TestPageOnAnotherSiteGetsCookiesThatItsBrowserKeeps(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.URL.Path == "/login":
				http.SetCookie(w, &http.Cookie{Name: "sid", Value: "1"})
			case r.Header.Get("Upgrade") != "":
				echoSocket(w, r)
			default:
				answerOK(w, r)
			}
		})
		cfg := quickConfig()
		cfg.Place = fleet.PlaceIP // Otherwise a WebSocket needs no cookie.
		b := startWithComets(t, cfg, a)
		expectForms(t, b.post(handshakeBody, fromAnotherSite()...).header, "BAYEUX_BROWSER", crossSiteForm)

		inIframe := []string{"Sec-Fetch-Site: same-origin", "Sec-Fetch-Storage-Access: none", "X-Forwarded-Proto: https"}
		expectForms(t, b.post(handshakeBody, inIframe...).header, "BAYEUX_BROWSER", crossSiteForm)

		login := b.get("/login", fromAnotherSite()...).header
		expectForms(t, login, "BAYEUX_BROWSER", crossSiteForm)
		expectForms(t, login, "HALLEY_SERVER", crossSiteForm)
		expectForms(t, b.get("/login", fromAnotherSite(b.affinityOf(a))...).header, "HALLEY_SERVER", plainForm, crossSiteForm)
		bothAffinities := b.affinityOf(a) + ";" + strings.TrimPrefix(b.affinityOf(a), "Cookie:")
		expectForms(t, b.get("/login", "X-Forwarded-Proto: https", bothAffinities).header, "HALLEY_SERVER", plainForm, crossSiteForm)
		expectForms(t, b.get("/login", fromAnotherSite("Sec-Fetch-Mode: navigate")...).header, "HALLEY_SERVER", plainForm)

		conn, upgrade, err := socketDialer(t).Dial("ws://"+b.addr+"/cometd", http.Header{"Sec-Fetch-Site": {"cross-site"}, "X-Forwarded-Proto": {"wss"}})
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		expectForms(t, upgrade.Header, "BAYEUX_BROWSER", crossSiteForm)
	})
}

func TestUpgradeInAnIframeGetsACrossSiteAffinityCookie(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		cfg := quickConfig()
		cfg.Cookie.Path = "/cometd" // The browser cookie then cannot lead to the login.
		a := newFakeComet(t, "a", echoSocket)
		b := startWithComets(t, cfg, a)
		cookies := strings.TrimPrefix(b.cookieOf(a), "Cookie: ") + "; sid=1"
		header := http.Header{"Sec-Fetch-Storage-Access": {"none"}, "X-Forwarded-Proto": {"wss"}, "Cookie": {cookies}}
		conn, upgrade, err := socketDialer(t).Dial("ws://"+b.addr+"/cometd", header)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		expectForms(t, upgrade.Header, affinityCookieOf(cfg.Cookie).Name, plainForm, crossSiteForm)
	})
}

// No proxy says that the client uses HTTPS, and the event loop keeps only a part of the request until the response comes.
func TestEventLoopSetsCrossSiteCookiesOverItsOwnTLS(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	a := newFakeComet(t, "a", func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Set-Cookie", "sid=1") })
	b := (&tlsBalancer{authority: tlstest.New(t)}).start(t, quickConfig(), a)
	b.syncLoops()
	client := b.open()
	fmt.Fprintf(client, "POST /login HTTP/1.1\r\nHost: h\r\nSec-Fetch-Site: cross-site\r\n%s\r\nContent-Length: 0\r\n\r\n", b.affinityOf(a))
	response, _ := httpAnswer(t, bufio.NewReader(client))
	expectForms(t, response.Header, "HALLEY_SERVER", plainForm, crossSiteForm)
	b.until("an event loop has relayed the response", func() bool { return b.fastAnswers() == 1 })
}

func TestRebalancingSetsBothFormsOfTheCookies(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		left, next := newFakeComet(t, "left", answerOK), newFakeComet(t, "next", answerOK)
		b := startWithFastPathIf(t, false, quickConfig(), left, next)
		ctx := new(fasthttp.RequestCtx)
		ctx.Init(new(fasthttp.Request), nil, nil)
		head := rawRequest("", strings.Join(fromAnotherSite(b.cookieOf(left)+"; sid=1"), "\r\n"), "\r\n")
		if err := ctx.Request.Read(bufio.NewReader(strings.NewReader(head))); err != nil {
			t.Fatal(err)
		}
		b.pinBrowser(b.newRequest(ctx), b.comet(next))
		response, _ := httpAnswer(t, bufio.NewReader(strings.NewReader(ctx.Response.String())))
		expectForms(t, response.Header, "BAYEUX_BROWSER", plainForm, crossSiteForm)
		expectForms(t, response.Header, "HALLEY_SERVER", plainForm, crossSiteForm)
	})
}

// If only one form were replaced, the browser's polls could follow the other one to the server that it has left.
func TestBothFormsOfTheCookieMoveTogether(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		left, next := newFakeComet(t, "left", answerOK), newFakeComet(t, "next", answerOK)
		b := startWithComets(t, quickConfig(), left, next)
		cookie := b.cookieOf(left)
		b.drain(left)
		value := expectForms(t, b.post(handshakeBody, fromAnotherSite(cookie)...).header, "BAYEUX_BROWSER", plainForm, crossSiteForm)
		if tag, _, _ := sticky.SplitCookie(value); tag != b.comet(next).NameTag {
			t.Errorf("got the cookie %q, want the tag %s", value, b.comet(next).NameTag)
		}

		const https, foreign = "X-Forwarded-Proto: https", "Origin: https://other.test"
		bothCookies := cookie + ";" + strings.TrimPrefix(cookie, "Cookie:")
		expectForms(t, b.post(handshakeBody, https, bothCookies).header, "BAYEUX_BROWSER", plainForm, crossSiteForm)
		expectForms(t, b.post(handshakeBody, https, cookie, foreign).header, "BAYEUX_BROWSER", plainForm, crossSiteForm)
		expectForms(t, b.post(handshakeBody, https, cookie, foreign, "Sec-Fetch-Site: same-site").header, "BAYEUX_BROWSER", plainForm)
		expectForms(t, b.post(handshakeBody, "X-Forwarded-Proto: http", bothCookies).header, "BAYEUX_BROWSER", plainForm)
	})
}

// Chromium sends no Sec-Fetch-* with an upgrade, and the Origin of another site's iframe may be the balancer's own.
func TestUpgradeThatMayBeAThirdPartysGetsBothForms(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		cfg := quickConfig()
		cfg.Place = fleet.PlaceIP // Otherwise a WebSocket needs no cookie.
		left, next := newFakeComet(t, "left", echoSocket), newFakeComet(t, "next", echoSocket)
		b := startWithComets(t, cfg, left, next)
		cookie, ownOrigin := strings.TrimPrefix(b.cookieOf(left), "Cookie: "), "https://"+b.addr
		b.drain(left)
		upgrade := func(header http.Header) http.Header {
			t.Helper()
			header.Set("X-Forwarded-Proto", "https")
			conn, response, err := socketDialer(t).Dial("ws://"+b.addr+"/cometd", header)
			if err != nil {
				t.Fatal(err)
			}
			conn.Close()
			return response.Header
		}
		expectForms(t, upgrade(http.Header{"Origin": {"https://other.test"}}), "BAYEUX_BROWSER", plainForm, crossSiteForm)
		expectForms(t, upgrade(http.Header{"Origin": {ownOrigin}, "Cookie": {cookie}}), "BAYEUX_BROWSER", plainForm, crossSiteForm)
		expectForms(t, upgrade(http.Header{"Origin": {ownOrigin}}), "BAYEUX_BROWSER", plainForm, crossSiteForm)
		expectForms(t, upgrade(http.Header{"Origin": {ownOrigin}, "Sec-Fetch-Site": {"same-origin"}}), "BAYEUX_BROWSER", plainForm)
		expectForms(t, upgrade(http.Header{"Cookie": {cookie}}), "BAYEUX_BROWSER", plainForm)
	})
}
