//go:build e2e

package relay

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"slices"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
)

var tlsVersions = map[string]uint16{"TLSv1.2": tls.VersionTLS12, "TLSv1.3": tls.VersionTLS13}

// liftedTimeouts keep a busy machine from failing the test.
var liftedTimeouts = []string{"--check-timeout", "1m", "--read-timeout", "1m", "--tls-handshake-timeout", "1m", "--upstream-timeout", "5m"}

// route has the two addresses at which a client reaches one listener of a server.
type route struct {
	name     string
	direct   string
	balancer string
	tls      *tls.Config
}

// startBalancers starts a balancer for each listener. Both sides of the balancer use the listener's version of TLS.
func startBalancers(t *testing.T, s *server) []route {
	var routes []route
	for _, l := range s.listeners {
		r := route{name: "plain", direct: l.Addr}
		url := "http://" + l.Addr
		flags := slices.Concat([]string{"--check", "http"}, cloud.NoChecks, liftedTimeouts)
		if l.TLS != "" {
			r.name = l.TLS
			r.tls = clientConfig(t, s.caFile, tlsVersions[l.TLS])
			url = "https://" + l.Addr
			flags = append(flags, "--comet-ca", s.caFile, "--tls-cert", s.certFile, "--tls-key", s.keyFile)
		}
		r.balancer = cloud.New(t).StaticBalancer("balancer-"+r.name, []string{url}, flags...).Listen
		routes = append(routes, r)
	}
	return routes
}

func clientConfig(t *testing.T, caFile string, version uint16) *tls.Config {
	pem, err := os.ReadFile(caFile)
	must(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	return &tls.Config{RootCAs: roots, ServerName: "localhost", MinVersion: version, MaxVersion: version}
}
