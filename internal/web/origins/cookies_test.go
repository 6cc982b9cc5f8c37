package origins

import (
	"strings"
	"testing"

	"github.com/valyala/fasthttp"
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
