//go:build e2e

package e2e

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/files/tlsfiles"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

// One file of variables is for both programs. Each speaks TLS with the certificate of its
// own names, and with that of the other's where it cannot be the other's alone. What is not
// for it is told of in the first lines.
func TestOneEnvironmentForBothPrograms(t *testing.T) {
	t.Parallel()
	authority := tlstest.New(t)
	trust, err := tlsfiles.Client(authority.File)
	if err != nil {
		t.Fatal(err)
	}
	cert, key := authority.Pair(t, t.TempDir(), time.Now().Add(time.Hour))
	balancers := []string{"HALLEY_TLS_CERT=" + cert, "HALLEY_TLS_KEY=" + key}
	comets := []string{"HALLEY_TLS_CERT_FILE=" + cert, "HALLEY_TLS_KEY_FILE=" + key}
	common := []string{"HALLEY_LISTEN=127.0.0.1:0", "HALLEY_COMETS=http://127.0.0.1:1", "HALLEY_TIMEOUT=20s"}
	// The balancer does not warn of the comets' keys.
	common = append(common, "HALLEY_API_TOKEN="+strings.Repeat("a", 32), "HALLEY_OORT_SECRET="+strings.Repeat("b", 32))
	const (
		beside       = "HALLEY_TLS_LISTEN=127.0.0.1:0"
		ofBalancer   = "comet ignores these settings of balancer: HALLEY_COMETS"
		ofComet      = "balancer ignores these settings of comet: HALLEY_TIMEOUT"
		theBalancers = "HALLEY_TLS_CERT, HALLEY_TLS_KEY: ignored, since the certificate seems to be the balancer's; set HALLEY_TLS_CERT_FILE or --tls-cert to use TLS here"
		theComets    = "HALLEY_TLS_CERT_FILE, HALLEY_TLS_KEY_FILE: ignored, since the certificate seems to be the comets'; set HALLEY_TLS_CERT or --tls-cert to use TLS here"
	)
	for _, c := range []struct {
		name, program string
		variables     []string
		more          string
		secure        string // the setting of the address where TLS is spoken, if any
		warnings      []string
	}{
		{"comet, the balancer's names", "comet", balancers, "", "listen", []string{ofBalancer}},
		{"comet, the comet's names", "comet", comets, "", "listen", []string{ofBalancer}},
		{"comet beside an edge, the balancer's names", "comet", balancers, beside, "", []string{theBalancers, ofBalancer + ", HALLEY_TLS_LISTEN"}},
		{"comet beside an edge, the comet's names", "comet", comets, beside, "listen", []string{ofBalancer + ", HALLEY_TLS_LISTEN"}},
		{"balancer, the balancer's names", "balancer", balancers, "", "listen", []string{ofComet}},
		{"balancer, the comet's names", "balancer", comets, "", "", []string{theComets, ofComet}},
		{"edge, the balancer's names", "balancer", balancers, beside, "tls-listen", []string{ofComet}},
		{"edge, the comet's names", "balancer", comets, beside, "tls-listen", []string{ofComet}},
	} {
		t.Run(c.name, func(t *testing.T) {
			p, ports := startShared(t, c.program, slices.Concat(common, c.variables, []string{c.more}))
			for _, setting := range []string{"listen", "tls-listen"} {
				if addr := ports[setting]; addr != "" && speaksTLS(t, addr, trust) != (setting == c.secure) {
					t.Errorf("%s speaks TLS: %v", setting, setting != c.secure)
				}
			}
			if c.secure != "" && ports[c.secure] == "" {
				t.Errorf("nobody listens at %s: %v", c.secure, ports)
			}
			proc.Until(t, proc.Patience, "the warnings are logged", func() error {
				var got []string
				for line := range strings.Lines(p.Log()) {
					var entry struct{ Warning string }
					if json.Unmarshal([]byte(line), &entry) == nil && strings.Contains(entry.Warning, "ignore") {
						got = append(got, entry.Warning)
					}
				}
				if !slices.Equal(got, c.warnings) {
					return fmt.Errorf("got %q, want %q", got, c.warnings)
				}
				return nil
			})
		})
	}
}

// Environments from the time when each program read its own names only: clients reach a
// comet through a balancer as they did.
func TestEnvironmentsOfBefore(t *testing.T) {
	t.Parallel()
	authority := tlstest.New(t)
	cert, key := authority.Pair(t, t.TempDir(), time.Now().Add(time.Hour))
	for _, c := range []struct {
		name      string
		variables []string
		comet     string // the scheme of its URL
		front     string // that of the balancer's
		entrance  string // the setting of its address
	}{
		{
			"a TLS edge with plain comets",
			[]string{"HALLEY_TLS_LISTEN=127.0.0.1:0", "HALLEY_TLS_CERT=" + cert, "HALLEY_TLS_KEY=" + key, "HALLEY_COMET_CA=" + authority.File},
			"http", "https", "tls-listen",
		},
		{
			"TLS comets with a plain balancer",
			[]string{"HALLEY_TLS_CERT_FILE=" + cert, "HALLEY_TLS_KEY_FILE=" + key, "HALLEY_OORT_CA_FILE=" + authority.File, "HALLEY_COMET_INSECURE=true"},
			"https", "http", "listen",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			env := append([]string{"HALLEY_LISTEN=127.0.0.1:0"}, c.variables...)
			_, comet := startShared(t, "comet", env)
			_, front := startShared(t, "balancer", env, "--comets", c.comet+"://"+comet["listen"])
			client := proc.Start(t, proc.Spec{
				Name: "client", Path: proc.Program(t, "comet"),
				Args: []string{"pub", "--timeout", (proc.Patience / 2).String(), "--ca-file", authority.File, c.front + "://" + front[c.entrance] + "/cometd", "/a", "1"},
			})
			if status := client.Wait(proc.Patience); status != 0 {
				t.Errorf("status %d: %s", status, client.Log())
			}
		})
	}
}

// startShared starts a program with an environment that is for both, and returns the
// addresses that it got.
func startShared(t *testing.T, program string, env []string, args ...string) (*proc.Process, map[string]string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "ports")
	p := proc.Start(t, proc.Spec{
		Name: program, Path: proc.Program(t, program), Dir: t.TempDir(), Env: env,
		Args: append([]string{"serve", "--name", "a", "--port-file", file}, args...),
	})
	return p, p.Ports(file)
}

// speaksTLS tells whether an address shows a certificate that is trusted.
func speaksTLS(t *testing.T, addr string, trust *tls.Config) bool {
	t.Helper()
	conn, err := tls.DialWithDialer(&net.Dialer{Timeout: proc.Patience}, "tcp", addr, trust)
	if err != nil {
		t.Logf("%s: %v", addr, err)
		return false
	}
	conn.Close()
	return true
}
