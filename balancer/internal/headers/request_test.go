package headers

import (
	"bufio"
	"bytes"
	"net/netip"
	"net/textproto"
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/framing"
	"github.com/valyala/fasthttp"
)

// A request that is sent again belongs to the same trace, and has the same id.
func TestSentAgainIsTheSame(t *testing.T) {
	var h fasthttp.RequestHeader
	f := NewRequest(rulesFor(t), &h, netip.MustParseAddr("192.0.2.1"), false, false)
	if one, two := f.AppendTo(nil, "a:1", "", ""), f.AppendTo(nil, "a:1", "", ""); !bytes.Equal(one, two) || !bytes.Contains(one, []byte("traceparent: 00-")) {
		t.Errorf("%s\n%s", one, two)
	}
}

// everyday is the head of a poll as a browser sends it.
func everyday(t testing.TB, rules Rules, trusted bool) Request {
	t.Helper()
	h := new(fasthttp.RequestHeader)
	if err := h.Read(bufio.NewReader(strings.NewReader("POST /cometd/connect HTTP/1.1\r\nHost: app.example\r\nUser-Agent: Mozilla/5.0 (X11; Linux x86_64)\r\n" +
		"Accept: */*\r\nAccept-Language: en\r\nAccept-Encoding: gzip, br\r\nContent-Type: application/json;charset=UTF-8\r\nOrigin: https://app.example\r\n" +
		"Connection: keep-alive\r\nCookie: BAYEUX_BROWSER=0123456789abcdefghijklmnop; a=b\r\nX-Forwarded-For: 203.0.113.7\r\nContent-Length: 100\r\n\r\n"))); err != nil {
		t.Fatal(err)
	}
	return NewRequest(rules, h, netip.MustParseAddr("127.0.0.1"), trusted, false)
}

// rulesFor adds these headers that tell of the client, an id and a trace.
func rulesFor(t testing.TB, adds ...string) Rules {
	t.Helper()
	set, err := ParseForward(adds)
	if err != nil {
		t.Fatal(err)
	}
	return Rules{Forward: set, IDHeader: "X-Request-Id", Trace: TraceOn, Underscores: UnderscoresSafe}
}

func TestHeadIsCheap(t *testing.T) {
	if testenv.Race {
		t.Skip("the race detector allocates")
	}
	for _, trusted := range []bool{false, true} {
		f := everyday(t, rulesFor(t, ForwardFor, ForwardProto, ForwardHost, ForwardPort, ForwardForwarded), trusted)
		dst := make([]byte, 0, 4096)
		if n := testing.AllocsPerRun(100, func() { dst = f.AppendTo(dst[:0], "127.0.0.1:1", "BAYEUX_BROWSER", "") }); n > 0 {
			t.Errorf("trusted %v: %v allocations for one head", trusted, n)
		}
	}
}

func BenchmarkHead(b *testing.B) {
	for _, trusted := range []bool{false, true} {
		name, adds := "defaults", []string{ForwardFor, ForwardProto, ForwardHost}
		if trusted {
			name, adds = "everything", append(adds, ForwardPort, ForwardForwarded)
		}
		b.Run(name, func(b *testing.B) {
			rules := rulesFor(b, adds...)
			if !trusted {
				rules.Trace = TraceOff
			}
			h := everyday(b, rules, trusted)
			dst := make([]byte, 0, 4096)
			b.ReportAllocs()
			for b.Loop() {
				f := NewRequest(rules, h.Header, h.peer, trusted, false)
				dst = f.AppendTo(dst[:0], "127.0.0.1:1", "BAYEUX_BROWSER", "")
			}
		})
	}
}

func TestPortOf(t *testing.T) {
	for _, c := range []struct {
		host  string
		https bool
		want  string
	}{
		{"a", false, "80"}, {"a", true, "443"}, {"a:81", true, "81"}, {"[::1]", false, "80"}, {"[::1]:82", false, "82"},
		{"a:", false, "80"}, {"a:123456", false, "80"}, {"a:8x", true, "443"},
	} {
		if got := publicPort([]byte(c.host), c.https); got != c.want {
			t.Errorf("%s, https %v: %s, want %s", c.host, c.https, got, c.want)
		}
	}
}

func TestForwardedElement(t *testing.T) {
	if got := string(appendForwardedElement(nil, netip.MustParseAddr("192.0.2.1"), []byte(`a"b\c`), "http")); got != `for=192.0.2.1;host="a\"b\\c";proto=http` {
		t.Errorf("of a host with quotes: %s", got)
	}
	if got := string(appendForwardedElement(nil, netip.MustParseAddr("2001:db8::7"), []byte("a"), "https")); got != `for="[2001:db8::7]";host=a;proto=https` {
		t.Errorf("of IPv6: %s", got)
	}
}

func TestCanonicalNames(t *testing.T) {
	for _, name := range []string{"x", "x-a", "ETAG", "sec-WebSocket-key", "-a--B-", "x_y-Z", "1a-2B"} {
		if got, want := string(appendCanonical(nil, []byte(name))), textproto.CanonicalMIMEHeaderKey(name); got != want {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
}

// HAProxy passes its client's Connection on, beside the headers that it has set itself.
func TestConnectionRemovesNoHeaderOfATrustedProxy(t *testing.T) {
	t.Parallel()
	for _, trusted := range []bool{false, true} {
		var h fasthttp.RequestHeader
		sent := "GET / HTTP/1.1\r\nHost: a\r\nConnection: keep-alive, X-External\r\nKeep-Alive: 5\r\nX-External: 1\r\n\r\n"
		if err := h.Read(bufio.NewReader(strings.NewReader(sent))); err != nil {
			t.Fatal(err)
		}
		r := NewRequest(rulesFor(t), &h, netip.MustParseAddr("127.0.0.1"), trusted, false)
		got := string(r.AppendTo(nil, "a:1", "", ""))
		hasHopByHop := strings.Contains(got, "Connection") || strings.Contains(got, "Keep-Alive")
		if strings.Contains(got, "X-External: 1") != trusted || hasHopByHop {
			t.Errorf("trusted %v: the server gets %q", trusted, got)
		}
	}
}

// A name in capitals takes no shortcut, so it shows what the full rules do with a header.
func FuzzSpellingDecidesNothing(f *testing.F) {
	for _, name := range []string{"Accept", "Accept-Encoding", "Keep-Alive", "Priority", "User-Agent", "sec-ch-ua"} {
		f.Add(name, "keep-alive", "X-Request-Id", false)
		f.Add(name, "keep-alive, "+name, "", false)
		f.Add(name, name, "", true)
		f.Add(name, "keep-alive", strings.ReplaceAll(name, "-", "_"), false)
	}
	f.Fuzz(func(t *testing.T, name, connection, idHeader string, trusted bool) {
		if !framing.IsToken([]byte(name)) {
			return
		}
		forward := func(name, connection string) []byte {
			var h fasthttp.RequestHeader
			sent := "GET / HTTP/1.1\r\nHost: a\r\n" + name + ": 1\r\nConnection: " + connection + "\r\n\r\n"
			if h.Read(bufio.NewReader(strings.NewReader(sent))) != nil {
				t.Skip("the head is refused")
			}
			r := NewRequest(Rules{IDHeader: idHeader, Underscores: UnderscoresSafe}, &h, netip.MustParseAddr("127.0.0.1"), trusted, false)
			r.ID = RequestID{} // It is random.
			return r.AppendTo(nil, "a:1", "", "")
		}
		got := forward(name, connection)
		want := forward(strings.ToUpper(name), strings.Replace(connection, "keep-alive", "KEEP-ALIVE", 1))
		if !bytes.EqualFold(got, want) {
			t.Errorf("the server gets %q, want %q", got, want)
		}
	})
}
