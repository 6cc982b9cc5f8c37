package balancer

import (
	"bufio"
	"fmt"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"
)

// A header is dropped that servers of the kind of CGI take for one that the balancer sets or removes, whoever
// sends it and whichever way its request takes.
func TestHeadersThatLookAlike(t *testing.T) {
	t.Parallel()
	forged := []string{
		"X_Forwarded_For", "x_forwarded_for", "X-Forwarded_For", "X.Forwarded.For", "X~Forwarded!For", "X_FORWARDED_PREFIX", "X_Real_IP",
		"X_SSL_Client_S_DN", "X_Request_Id", "Content_Length", "Transfer_Encoding", "Proxy_Authorization",
		"Proxy_Connection", "Keep_Alive", "HTTP2_Settings", "Accept_Encoding",
	}
	others := []string{"X_Api_Key", "X.Forwarded", "X_Forwarded", "X_Request_Ids", "X_Real"}
	plain := []string{"X-Api-Key", "User-Agent", "Authorization"}
	for _, tc := range []struct {
		name   string
		change func(*Config)
		passed []string
	}{
		{"by default", func(*Config) {}, slices.Concat(others, plain)},
		{"not set", func(c *Config) { c.HeadersWithUnderscores = "" }, slices.Concat(others, plain)},
		{"from a trusted proxy", func(c *Config) { c.TrustedProxies = []string{"127.0.0.1"} }, slices.Concat(others, plain)},
		{"dropped", func(c *Config) { c.HeadersWithUnderscores = UnderscoresDrop }, plain},
		{"passed", func(c *Config) { c.HeadersWithUnderscores = UnderscoresPass }, slices.Concat(forged, others, plain)},
		{"for another name", func(c *Config) { c.RequestIDHeader = "X_Api-Key" }, []string{"X.Forwarded", "X_Forwarded", "X_Request_Id", "X_Request_Ids", "X_Real", "User-Agent", "Authorization"}},
	} {
		for way, connection := range map[string]string{"event loop": "", "handler": "Connection: close\r\n"} {
			t.Run(tc.name+"/"+way, func(t *testing.T) {
				b, r := recording(t, func(c *Config) {
					c.Keys = Keys{ClientID: true, IP: true}
					c.RequestIDHeader = "X-Request-Id"
					tc.change(c)
				})
				conf := *b.inForce()
				conf.heads.ClientCerts = true // the balancer tells whose certificate it saw
				b.live.now.Store(&conf)
				body := publish("1", "x")
				sent := "POST /cometd HTTP/1.1\r\nHost: a\r\n" + connection
				for _, name := range slices.Concat(forged, others, plain) {
					sent += name + ": forged\r\n"
				}
				// Not b.raw: a client that half-closes its connection counts as gone.
				fmt.Fprintf(b.connection(), "%sContent-Length: %d\r\n\r\n%s", sent, len(body), body)
				if way == "event loop" && b.fast != nil && runtime.GOOS == "linux" {
					b.until("it went this way", func() bool { return testutil.ToFloat64(b.fast.metrics.answers) == 1 })
				}
				req, err := http.ReadRequest(bufio.NewReader(strings.NewReader(<-r.got)))
				if err != nil {
					t.Fatal(err)
				}
				var passed []string
				for name, values := range req.Header {
					if slices.Contains(values, "forged") {
						passed = append(passed, strings.ToLower(name))
					}
				}
				var want []string
				for _, name := range tc.passed {
					want = append(want, strings.ToLower(name))
				}
				slices.Sort(passed)
				slices.Sort(want)
				if passed, want = slices.Compact(passed), slices.Compact(want); !slices.Equal(passed, want) {
					t.Errorf("passed  %q\nnot just %q", passed, want)
				}
			})
		}
	}
	cfg := quick()
	cfg.HeadersWithUnderscores = "maybe"
	if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), `headers-with-underscores: "maybe"`) {
		t.Errorf("a mistake is told as %v", err)
	}
}
