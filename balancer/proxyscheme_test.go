package balancer

import (
	"strings"
	"testing"
)

// A redirect of what came by https would never end.
func TestNoRedirectHoweverATrustedProxySpellsHTTPS(t *testing.T) {
	t.Parallel()
	plainOnly(t, "nothing is redirected")
	for trusted, want := range map[string]string{"127.0.0.1": "HTTP/1.1 200", "127.0.0.2": "HTTP/1.1 308"} {
		cfg := quick()
		cfg.TLS.RedirectPort, cfg.TrustedProxies = 443, []string{trusted}
		b := listing(t, cfg, newFakeComet(t, "a", ok))
		for _, header := range []string{"X-Forwarded-Proto: wss", "X-Forwarded-Proto: https, http", "Forwarded: proto=https"} {
			if got := b.raw("GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n" + header + "\r\n\r\n"); !strings.HasPrefix(got, want) {
				t.Errorf("trusting %s, %s: %q", trusted, header, got)
			}
		}
	}
}
