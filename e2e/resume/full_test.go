//go:build e2e && full

package resume

import (
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

// The clients stand still for a minute, as in a laptop that is closed. Their sessions expire meanwhile.
func TestAwayForAMinute(t *testing.T) {
	t.Parallel()
	h, s := startHost(t, ""), newSite(t, nil, nil)
	everyVersion := kindsWith(append([]string{peer.JavaScript()}, peer.OlderJavaScript...)...)
	all := subscribeAll(t, h, everyVersion, s.front.URL(), "/orders/**", "/orders/eu", "/quiet/away")
	all = append(all, subscribe(t, h, peer.Options{Project: jsforce, Transport: peer.LongPolling, URL: s.front.URL()}, "/orders/eu"))
	l := newLedger(t, s.publishing.URL())
	l.reaches(all, "/orders/eu")
	stop := l.flow("/orders/eu", "/orders/us/west")
	newSessions(all, func() {
		h.Freeze()
		l.publish("/quiet/away")
		time.Sleep(time.Minute) // the fault itself
		h.Signal(syscall.SIGCONT)
	})
	l.reaches(all, "/orders/eu")
	stop()
	l.audit(all)
}

func TestFaultsOverTLS(t *testing.T) {
	t.Parallel()
	authority, addr := tlstest.New(t), testenv.Addr(t)
	cert, key := authority.Pair(t, t.TempDir(), time.Now().Add(time.Hour))
	flags := []string{"--tls-listen", addr, "--tls-cert", cert, "--tls-key", key}
	faults(t, startHost(t, authority.File), newSite(t, nil, flags), "https://"+addr+cloud.Path, flags...)
}
