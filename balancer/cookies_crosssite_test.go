package balancer

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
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
		cfg.Place = PlaceIP // Otherwise a WebSocket needs no cookie.
		b := startWithComets(t, cfg, a)
		expectForms(t, b.post(handshakeBody, fromAnotherSite()...).header, "BAYEUX_BROWSER", crossSiteForm)

		inIframe := []string{"Sec-Fetch-Site: same-origin", "Sec-Fetch-Storage-Access: none", "X-Forwarded-Proto: https"}
		expectForms(t, b.post(handshakeBody, inIframe...).header, "BAYEUX_BROWSER", crossSiteForm)

		login := b.get("/login", fromAnotherSite()...).header
		expectForms(t, login, "BAYEUX_BROWSER", crossSiteForm)
		expectForms(t, login, "HALLEY_SERVER", crossSiteForm)
		expectForms(t, b.get("/login", fromAnotherSite(b.affinityOf(a))...).header, "HALLEY_SERVER", plainForm, crossSiteForm)
		expectForms(t, b.get("/login", fromAnotherSite("Sec-Fetch-Mode: navigate")...).header, "HALLEY_SERVER", plainForm)

		conn, upgrade, err := socketDialer(t).Dial("ws://"+b.addr+"/cometd", http.Header{"Sec-Fetch-Site": {"cross-site"}, "X-Forwarded-Proto": {"wss"}})
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		expectForms(t, upgrade.Header, "BAYEUX_BROWSER", crossSiteForm)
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
		expectForms(t, b.post(handshakeBody, https, cookie, "Origin: https://"+b.addr).header, "BAYEUX_BROWSER", plainForm)
		expectForms(t, b.post(handshakeBody, https, foreign).header, "BAYEUX_BROWSER", plainForm)
		expectForms(t, b.post(handshakeBody, bothCookies).header, "BAYEUX_BROWSER", plainForm)
	})
}
