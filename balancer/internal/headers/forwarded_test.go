package headers

import (
	"bufio"
	"net/netip"
	"strings"
	"testing"

	"github.com/valyala/fasthttp"
)

func TestSchemeOfAProxy(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ lines, scheme, passed string }{
		{"X-Forwarded-Proto: wss", "https", "https"},
		{"x-forwarded-proto: WS", "http", "http"},
		{"X-Forwarded-Proto: https , http", "https", "https , http"},
		{"X-Forwarded-Proto: http,https", "http", "http,https"},
		{"X-Forwarded-Proto: gopher", "", "gopher"},
		{"X-Forwarded-Proto: http\r\nForwarded: proto=https", "http", "http"},
		{"Forwarded: for=192.0.2.1;proto=https", "https", "https"},
		{`Forwarded: for="[2001:db8::1]:80"; Proto="WSS", for=192.0.2.2;proto=http`, "https", "https"},
		{"Forwarded: for=192.0.2.1\r\nForwarded: proto=https", "https", "https"},
		{`Forwarded: host="a\";proto=https;";proto=http`, "http", "http"},
		{`Forwarded: host="a;proto=https\`, "", "http"},
		{"Forwarded: xproto=https", "", "http"},
	} {
		var h fasthttp.RequestHeader
		if err := h.Read(bufio.NewReader(strings.NewReader("GET / HTTP/1.1\r\nHost: a\r\n" + c.lines + "\r\n\r\n"))); err != nil {
			t.Fatal(err)
		}
		if got := ForwardedScheme(&h); got != c.scheme {
			t.Errorf("%q: scheme %q, want %q", c.lines, got, c.scheme)
		}
		port := map[bool]string{true: "443", false: "80"}[c.scheme == "https"]
		for trusted, want := range map[bool]string{true: c.passed + "\r\nX-Forwarded-Port: " + port, false: "http\r\nX-Forwarded-Port: 80"} {
			r := NewRequest(Rules{Forward: xForwardedProto | xForwardedPort}, &h, netip.MustParseAddr("192.0.2.9"), trusted, false)
			if got := string(appendForwardHeaders(nil, &r, h.Host())); got != "X-Forwarded-Proto: "+want+"\r\n" {
				t.Errorf("%q, trusted %v: the comet gets %q", c.lines, trusted, got)
			}
		}
	}
}
