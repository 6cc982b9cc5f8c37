//go:build e2e

package bench

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

// smallHello has the clients of `comet load` begin with a message as small as that of OpenSSL's: without a key that would
// withstand quantum computers.
const smallHello = "tlsmlkem=0,tlssecpmlkem=0"

// trusting returns the configuration of a client that trusts an authority.
func trusting(t *testing.T, authority *tlstest.Authority) *tls.Config {
	t.Helper()
	text, err := os.ReadFile(authority.File)
	roots := x509.NewCertPool()
	if err != nil || !roots.AppendCertsFromPEM(text) {
		t.Fatalf("%s has no certificate: %v", authority.File, err)
	}
	return &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
}

// TestFiguresOverTLS measures a comet that speaks TLS itself beside one that speaks none. Without HALLEY_FIGURES it does so
// with few clients, and shows that it works.
func TestFiguresOverTLS(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("skipped: needs /proc")
	}
	authority := tlstest.New(t)
	cert, key := authority.Pair(t, t.TempDir(), time.Now().Add(24*time.Hour))
	start := func(tb testing.TB) (*proc.Process, string) {
		p, url := startComet(tb, "--tls-cert-file", cert, "--tls-key-file", key)
		return p, strings.Replace(url, "http:", "https:", 1)
	}
	secure, browsers := server{"over TLS", start, ours.subscribers}, server{"with a long hello", start, ours.subscribers}

	rounds := number(t, roundsVar, 0)
	small := testenv.Clients(200)
	all := scenarios(small, small, 10*time.Millisecond, 200*time.Millisecond, 500*time.Millisecond)
	if rounds > 0 {
		all = scenarios(number(t, clientsVar, 10_000), 1000, 8*time.Second, 3*time.Second, 2*crowd.ConnectHold)
	}
	for i := range all {
		s := &all[i]
		s.servers = []server{ours, secure}
		waits := s.name == "sockets" || s.name == "polls"
		if waits {
			s.servers = append(s.servers, browsers)
		}
		s.figures = slices.Clone(s.figures)
		for j := range s.figures {
			s.figures[j].target = nil
			if waits {
				s.figures[j].target = func(m map[string]float64) (string, bool) { return "15 KiB over TLS", m[secure.column] <= 15 }
			}
		}
	}
	tab := &table{columns: []string{ours.column, secure.column, browsers.column}, scenarios: all}
	for round := range max(1, rounds) {
		for _, s := range all {
			for _, srv := range s.servers {
				if rounds == 0 && srv.column != secure.column {
					continue
				}
				t.Run(fmt.Sprintf("%d/%s/%s", round+1, s.name, srv.column), func(t *testing.T) {
					cfg := s.config
					if srv.column != ours.column {
						cfg.TLS = trusting(t, authority)
					}
					if srv.column == secure.column {
						t.Setenv("GODEBUG", smallHello)
					}
					r := measure(t, srv, cfg)
					if !r.Clean() || r.Memory.BeforeBytes == 0 {
						t.Errorf("%+v", r)
					}
					for _, f := range s.figures { // in case that the table is never reached
						t.Logf("%s: "+f.format, f.row, f.of(r))
					}
					tab.add(s.name, srv.column, r)
				})
			}
		}
	}
	t.Logf("\n%s; %s. Medians of %d rounds (least to most).\n\n%s", time.Now().Format("2 January 2006"), machine(), max(1, rounds), tab)
}
