package origins

import (
	"strings"
	"testing"

	"github.com/valyala/fasthttp"
)

func TestAllowsJSONP(t *testing.T) {
	t.Parallel()
	const list = "https://app.example https://*.shop.example"
	for _, c := range []struct {
		list, referer, site, origin string
		want                        bool
	}{
		{list, "https://app.example/", "cross-site", "", true},
		{list, "https://app.example:443?a=b", "", "", true},
		{list, "https://eu.shop.example/cart#x", "cross-site", "", true},
		{list, "https://comet.example/page", "same-origin", "", true},
		{list, "https://other.example/", "cross-site", "", false},
		{list, "https://other.example/", "", "", false},
		{list, "http://app.example/", "", "", false},
		{list, "https://comet.example:8443/", "same-site", "", false},
		{list, "https://app.example.other.example/", "", "", false},
		{list, "https://app.example@other.example/", "", "", false},
		{list, "https://other.example/.shop.example", "", "", false},
		{list, "https://other.example?https://app.example", "", "", false},
		{list, "about:blank", "", "", false},
		{list, "", "cross-site", "", false},
		{list, "", "same-site", "", false},
		{list, "", "same-origin", "", true},
		{list, "", "none", "", false},
		{list, "", "", "", false},
		{list, "", "cross-site", "https://app.example", true},
		{list, "", "", "https://other.example", false},
		{list, "https://app.example/", "cross-site", "https://other.example", false}, // The Origin counts before the Referer.
		{"null", "", "cross-site", "", true},
		{"*", "https://other.example/", "cross-site", "", true},
		{"*", "", "", "", true},
		{"", "https://other.example/", "cross-site", "", false},
		{"", "https://blog.comet.example/", "same-site", "", false},
		{"", "", "", "", false},
		{"", "http://comet.example/page", "", "", true},
		{"", "", "same-origin", "", true},
		{"", "https://public.example/", "same-origin", "", true}, // A proxy has replaced the Host header.
	} {
		p, err := Parse(strings.Fields(c.list))
		if err != nil {
			t.Fatal(err)
		}
		var h fasthttp.RequestHeader
		h.SetHost("comet.example")
		h.SetReferer(c.referer)
		h.Set("Sec-Fetch-Site", c.site)
		h.Set("Origin", c.origin)
		if got := p.AllowsJSONP(&h); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}
