package healthcheck

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/net/discovery"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// dialScripted leads to a server in memory that responds with these bytes, and then stays silent.
func dialScripted(response string) Dial {
	return func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go func() {
			defer server.Close()
			if r, err := http.ReadRequest(bufio.NewReader(server)); err == nil {
				io.Copy(io.Discard, r.Body)
				io.WriteString(server, response)
				io.Copy(io.Discard, server)
			}
		}()
		return client, nil
	}
}

// The fleet's tests make their symptoms up, so this one shows that real checks produce them.
func TestSymptomsOfFailedChecks(t *testing.T) {
	t.Parallel()
	status := func(code string) Dial {
		return dialScripted("HTTP/1.1 " + code + " X\r\nLocation: /login\r\nContent-Length: 0\r\n\r\n")
	}
	failure := func(err error) Dial {
		return func(context.Context, string, string) (net.Conn, error) { return nil, err }
	}
	for name, c := range map[string]struct {
		kind Kind
		dial Dial
		want Symptom
	}{
		"login filter":            {Connect, status("302"), Redirect},
		"unavailable endpoint":    {Connect, status("503"), Unavailable},
		"unavailable health page": {HTTP, status("503"), ServerError},
		"server error":            {Connect, status("500"), ServerError},
		"wrong path":              {Connect, status("404"), WrongResponse},
		"no Bayeux":               {Connect, status("200"), WrongResponse},
		"silence":                 {Connect, dialScripted(""), NoResponse},
		"pause within the body":   {Connect, dialScripted("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n["), NoResponse},
		"refused":                 {Connect, failure(syscall.ECONNREFUSED), NotListening},
		"bad certificate":         {Connect, failure(&tls.CertificateVerificationError{Err: errors.New("expired")}), Untrusted},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				to := Target{Endpoint: discovery.Endpoint{Addr: "server:80"}}
				result, _, err := Run(t.Context(), to, Settings{Kind: c.kind, Path: "/cometd", Page: "/health", Timeout: time.Second}, c.dial)
				var rec Record
				rec.SetFailure(result, err)
				rec.SetFailure(Skipped, syscall.EMFILE) // A skipped check says nothing about the server.
				if rec.Symptom != c.want {
					t.Errorf("%v has symptom %d, want %d", err, rec.Symptom, c.want)
				}
			})
		})
	}
}

func TestCheckRepeatsOnlyAPlainExplanation(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		for body, want := range map[string]string{
			"cannot reach b (no connection)\n":    ": cannot reach b (no connection)",
			"":                                    "",
			"two\nlines":                          "",
			"\x1b[2J":                             "",
			"<html>busy</html>":                   "",
			strings.Repeat("x", maxExplanation+1): "",
		} {
			server := testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(http.StatusServiceUnavailable)
				io.WriteString(w, body)
			}))
			to := Target{Endpoint: discovery.Endpoint{Addr: server.Listener.Addr().String()}}
			result, _, err := Run(t.Context(), to, Settings{Kind: Connect, Path: "/cometd", Timeout: time.Minute}, dialPlain(t))
			server.Close()
			if result != Failed || err.Error() != "check: HTTP status 503"+want {
				t.Errorf("%q: %s, %v", body, result, err)
			}
		}
	})
}
