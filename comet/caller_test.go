package comet

import (
	"bufio"
	"net"
	"strings"
	"testing"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/internal/web/endpoint"
)

// The API token still counts behind a proxy.
func TestOperatorBehindAProxy(t *testing.T) {
	t.Parallel()
	var ctx fasthttp.RequestCtx
	ctx.Request.Header.SetProtocol("HTTP/1.0")
	ctx.SetUserValue(endpoint.HasAPIToken{}, true)
	if got := callerOf(&ctx, ""); !got.is(callerOperator) {
		t.Errorf("the caller is %02b, want an operator", got)
	}
}

// The balancer half-closes polls only if the comet has seen the port from which the balancer connects.
func TestHealthCheckThatShowsAProxyGetsNoPort(t *testing.T) {
	t.Parallel()
	for header, want := range map[string]string{
		"Accept: */*": "4000", "X-Other: via": "4000", "x-forwarded-proto: http": "0", "X-Forwarded-For: ": "0", "Via: 1.1 proxy": "0",
		"Forwarded: for=192.0.2.1": "0", "X-Real-IP: 192.0.2.1": "0", "Halley-Proxied: 1": "0",
	} {
		var ctx fasthttp.RequestCtx
		ctx.Init(new(fasthttp.Request), &net.TCPAddr{IP: net.IPv4(10, 0, 0, 1), Port: 4000}, nil)
		head := "POST /cometd HTTP/1.1\r\nHost: h\r\nUser-Agent: " + endpoint.CheckAgent + "\r\n" + header + "\r\n\r\n"
		if err := ctx.Request.Header.Read(bufio.NewReader(strings.NewReader(head))); err != nil {
			t.Fatal(err)
		}
		addPeerPortHeader(&ctx)
		if got := string(ctx.Response.Header.Peek(endpoint.PeerPortHeader)); got != want {
			t.Errorf("with %s: got the port %q, want %q", header, got, want)
		}
	}
}
