package origins

import (
	"strings"
	"testing"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/bayeux"
)

func TestAllowsCookies(t *testing.T) {
	for _, c := range []struct {
		list, origin, header string
		secure, want         bool
	}{
		{"", "http://a.example", "", false, true},
		{"", "https://a.example", "Sec-Fetch-Site: same-origin", true, true},
		{"", "https://a.example", "X-Forwarded-Proto: https", false, true},
		{"", "http://a.example", "X-Forwarded-Proto: http", true, true},
		{"", "http://a.example", "X-Forwarded-Proto: https", false, false},
		{"", "http://a.example", "", true, false},
		{"", "https://a.example", "Sec-Fetch-Site: same-site", true, false},
		{"", "", "Sec-Fetch-Site: same-origin", false, false},
		{"", "null", "", false, false},
		{"", "http://b.example", "", false, false},
		{"https://b.example", "https://b.example", "Sec-Fetch-Site: cross-site", true, true},
		{"https://b.example", "https://c.example", "", true, false},
		{"https://b.example", "", "Referer: https://b.example/", true, false},
		{"https://b.example null", "https://b.example", "", true, false},
		{"*", "https://a.example", "", true, false},
	} {
		p, err := Parse(strings.Fields(c.list))
		var h fasthttp.RequestHeader
		h.SetHost("a.example")
		h.Set("Origin", c.origin)
		if name, value, ok := strings.Cut(c.header, ": "); ok {
			h.Set(name, value)
		}
		if err != nil || p.AllowsCookies(&h, c.secure) != c.want {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestNeedsCrossSiteCookie(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		cookie            bayeux.Cookie
		site, mode, proto string
		overTLS, want     bool
	}{
		{site: "cross-site", mode: "cors", overTLS: true, want: true},
		{site: "cross-site", mode: "cors", proto: "https", want: true},
		{site: "cross-site", mode: "websocket", proto: "wss", want: true},
		{site: "cross-site", mode: "cors", cookie: bayeux.Cookie{Secure: true}, want: true},
		{site: "cross-site", mode: "cors"},
		{site: "cross-site", mode: "cors", proto: "http", overTLS: true},
		{site: "cross-site", mode: "cors", cookie: bayeux.Cookie{SameSite: "Lax"}, overTLS: true},
		{site: "cross-site", mode: "navigate", overTLS: true},
		{site: "same-site", mode: "cors", overTLS: true},
		{overTLS: true},
	} {
		var h fasthttp.RequestHeader
		h.Set("Sec-Fetch-Site", c.site)
		h.Set("Sec-Fetch-Mode", c.mode)
		h.Set("X-Forwarded-Proto", c.proto)
		if got := NeedsCrossSiteCookie(&c.cookie, &h, c.overTLS); got != c.want {
			t.Errorf("got %v for %+v", got, c)
		}
	}
}
