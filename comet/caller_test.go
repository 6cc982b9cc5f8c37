package comet

import (
	"crypto/sha1" //nolint:gosec // CometD before 4.0.5 encodes its secret with it.
	"crypto/sha512"
	"encoding/base64"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/endpoint"
)

// linkHandshake returns a handshake with the digest of a secret. The fake cloud accepts it, whatever the digest.
func linkHandshake(digest []byte) string {
	return fmt.Sprintf(`[{"channel":"/meta/handshake","ext":{"org.cometd.oort":{"oortId":"good","oortSecret":%q}}}]`,
		base64.StdEncoding.EncodeToString(digest))
}

func TestBuiltInSecretNeedsADirectConnection(t *testing.T) {
	t.Parallel()
	builtIn := sha512.Sum512([]byte("loopback"))
	builtInOld := sha1.Sum([]byte("loopback")) //nolint:gosec // See the import.
	private := sha512.Sum512([]byte("private"))
	testenv.Run(t, func(t *testing.T) {
		f, _ := startCloud(t, nil)
		send := func(request string) string {
			conn, r := f.raw()
			io.WriteString(conn, request)
			_, body := hear(t, r)
			return body
		}
		for handshake, isPrivate := range map[string]bool{
			linkHandshake(builtIn[:]):                                    false,
			linkHandshake(builtInOld[:]):                                 false,
			strings.ReplaceAll(linkHandshake(builtIn[:]), "=", `\u003d`): false,
			linkHandshake(private[:]):                                    true,
		} {
			check := func(how, reply string, want bool) {
				if got := strings.Contains(reply, `"successful":true`); got != want {
					t.Errorf("%s: accepted is %v, want %v, for %s", how, got, want, handshake)
				}
			}
			checkHeader := func(header string, want bool) {
				check("POST with "+header, send(post(header+"\r\n", handshake)), want)
				socket := f.ws(header)
				socket.say(handshake)
				check("WebSocket with "+header, socket.hear(), want)
			}
			checkHeader("X-Other: via", true)
			for _, header := range []string{
				"Halley-Proxied: 1", "Halley-Move: key", "Forwarded: for=192.0.2.1", "Via: 1.1 proxy", "X-Real-IP: 192.0.2.1",
				"X-Forwarded-For: 192.0.2.1", "X-Forwarded-For: ", "x-forwarded-proto: https", "X-Forwarded-Server: proxy",
			} {
				checkHeader(header, isPrivate)
			}
			check("HTTP/1.0", send(strings.Replace(post("", handshake), "HTTP/1.1", "HTTP/1.0", 1)), isPrivate)
		}
	})
}

// The API token still counts behind a proxy, and does not hide the proxy.
func TestOperatorBehindAProxy(t *testing.T) {
	t.Parallel()
	var ctx fasthttp.RequestCtx
	ctx.Request.Header.SetProtocol("HTTP/1.0")
	ctx.SetUserValue(endpoint.HasAPIToken{}, true)
	if got := callerOf(&ctx, ""); !got.is(callerOperator) || got.is(callerDirect) {
		t.Errorf("the caller is %03b, want an operator who is not direct", got)
	}
}
