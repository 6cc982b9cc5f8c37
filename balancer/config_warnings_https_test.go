package balancer

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"testing"
)

func TestWarningAboutAnotherSiteAsksForHTTPS(t *testing.T) {
	t.Parallel()
	for proto, want := range map[string]bool{"http": true, "https": false} {
		t.Run(proto, func(t *testing.T) {
			t.Parallel()
			cfg := quickConfig()
			cfg.Cookie.SameSite = "Lax"
			b := startWithFastPathIf(t, false, cfg, newFakeComet(t, "a", forgetsEachSession()))
			for n := range 3 {
				for _, body := range []string{handshakeBody, connectBody("1", fmt.Sprint("s", n+1))} {
					conn := b.connection()
					io.WriteString(conn, rawRequest(body, "Sec-Fetch-Site: cross-site\r\nX-Forwarded-Proto: "+proto+"\r\n"))
					httpAnswer(t, bufio.NewReader(conn))
				}
			}
			got := fmt.Sprint(b.Comets()[0].Warnings)
			if !strings.Contains(got, "another site") || strings.Contains(got, "need HTTPS") != want {
				t.Errorf("got %s, want a warning that asks for HTTPS: %v", got, want)
			}
		})
	}
}
