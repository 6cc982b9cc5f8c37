package settings

import (
	"errors"
	"net"
	"path/filepath"
	"strings"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/proxyheader"
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/files/tlsfiles"
	"github.com/halleycomet/halley/internal/invalid"
	"github.com/halleycomet/halley/internal/net/discovery"
	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/program/startup"
)

// Check reports everything that is wrong with the settings. It binds nothing and looks up no names.
func (p *Program) Check() error {
	r := cli.NewReport(p.Source)
	if _, port, err := net.SplitHostPort(p.Admin); err == nil && p.DemoPage && p.AdminToken == "" {
		p.Admin = net.JoinHostPort("127.0.0.1", port) // let a demo start without a token
	}
	p.Settings.Check(r, cluster.RoleBalancer, "")
	r.Add("keys", p.useKeys())
	r.All(p.validate(), nil)
	if p.HandoverSocket != "" && filepath.Clean(p.HandoverSocket) == filepath.Clean(p.PortFile) {
		r.Add("handover-socket", errors.New("is also the port-file"))
	}
	if !p.Gossips() && !p.Balancer.ListsComets() {
		r.Add("comets", errors.New("no comets are known: set --comets or --comets-file, or --gossip and --join"))
	}
	if p.DemoPage && p.Balancer.ProxyProtocol == ProxyProtocolRequired {
		r.Add("demo-page", errors.New("does not work with --proxy-protocol required, since its own clients send no such header; use optional"))
	}
	p.checkTLS(r)
	if r.Strict() {
		p.checkFileContents(r)
	}
	p.CheckKey(r, p.ExposedAddrs("gossip", "gossip-advertise"))
	r.Lint("path", func(path string) error { return startup.LintPath(strings.TrimSuffix(path, "/*")) }) // the balancer takes that
	return r.Err()
}

// validate applies the rules of the declarations, and those between the settings of p.Balancer.
func (p *Program) validate() error {
	b := &p.Balancer
	var errs invalid.Errors
	if b.Keys == (fleet.Keys{}) {
		errs.Addf("keys", "at least one key is needed; without any, clients cannot return to their servers")
	}
	if b.Place == fleet.PlaceIP && !b.Keys.IP {
		errs.Addf("place", "ip only works with ip in keys")
	}
	if b.Routing.LearnSessions > 0 && !b.Keys.ClientID {
		errs.Addf("learn-sessions", "needs client-id in keys")
	}
	if b.Routing.RouteCookie != "" && !b.Keys.Cookie {
		errs.Addf("route-cookie", "needs cookie in keys")
	}
	if b.ProxyProtocol != ProxyProtocolOff && len(b.TrustedProxies) == 0 {
		errs.Addf("proxy-protocol", "needs trusted-proxies")
	}
	if b.ProxyProtocol != ProxyProtocolOff && !proxyheader.Supported {
		errs.Addf("proxy-protocol", "is not supported on this system")
	}
	if b.MaxConns > 0 && b.MaxConnsPerIP > b.MaxConns {
		errs.Addf("max-conns-per-ip", "%d is above max-conns %d", b.MaxConnsPerIP, b.MaxConns)
	}
	if b.Limits.RetryMax < b.Limits.RetryMin {
		errs.Addf("retry-max", "%v is below retry-min %v", b.Limits.RetryMax, b.Limits.RetryMin)
	}
	return errors.Join(errs.Err(), p.Source.Validate(), b.Cookie.Validate(), b.TLS.validate(), b.CometTLS.validate())
}

func (t *TLS) validate() error {
	var errs invalid.Errors
	if t.Any() {
		certErr, keyErr := tlsfiles.Check(t.CertFiles, t.KeyFiles)
		errs.Add("tls-cert", certErr)
		errs.Add("tls-key", keyErr)
	}
	if t.ClientCAFile != "" {
		_, err := tlsfiles.LoadAuthorities(t.ClientCAFile)
		errs.Add("tls-client-ca", err)
		if !t.Any() {
			errs.Addf("tls-client-ca", "has no effect without tls-cert")
		}
	}
	if t.TicketKeysFile != "" {
		errs.Add("tls-ticket-keys", tlsfiles.CheckTicketKeys(t.TicketKeysFile))
		if !t.Any() {
			errs.Addf("tls-ticket-keys", "has no effect without tls-cert")
		}
	}
	return errs.Err()
}

func (t *CometTLS) validate() error {
	var errs invalid.Errors
	if t.CAFile != "" {
		_, err := tlsfiles.LoadAuthorities(t.CAFile)
		errs.Add("comet-ca", err)
	}
	certErr, keyErr := tlsfiles.Check(listIfSet(t.CertFile), listIfSet(t.KeyFile))
	errs.Add("comet-cert", certErr)
	errs.Add("comet-key", keyErr)
	if t.Insecure && t.CAFile != "" {
		errs.Addf("comet-insecure", "ignores comet-ca: set only one of them")
	}
	return errs.Err()
}

// listIfSet returns a list with the file, or nil if it is empty.
func listIfSet(file string) []string {
	if file == "" {
		return nil
	}
	return []string{file}
}

// checkTLS reports a --tls-listen without a certificate, and a plain port that would undo the demand for client certificates.
func (p *Program) checkTLS(r *cli.Report) {
	if p.TLSListen != "" && !p.Balancer.TLS.Any() {
		r.Add("tls-listen", errors.New("needs --tls-cert and --tls-key"))
	}
	t := &p.Balancer.TLS
	requiresCertificate := t.ClientCAFile != "" && t.ClientCert == ClientCertRequire
	servesPlainPort := p.TLSListen != "" && p.Listen != "" && t.RedirectPort == 0
	if requiresCertificate && servesPlainPort {
		r.Add("tls-client-ca", errors.New("does not protect the plain port of listen, where anybody would get in without a certificate; "+
			"set redirect-https: 443, or move the address of tls-listen to listen, which then uses TLS"))
	}
}

// checkFileContents reports the mistakes in files that a running balancer logs when it reads them. They must not keep it
// from reloading its other settings.
func (p *Program) checkFileContents(r *cli.Report) {
	b := &p.Balancer
	if b.Discovery.CometsFile != "" {
		r.Add("comets-file", discovery.CheckFile(b.Discovery.CometsFile))
	}
	r.Add("tls-cert", tlsfiles.SetWarnings(b.TLS.CertFiles, b.TLS.KeyFiles))
	r.Add("tls-client-ca", tlsfiles.AuthoritiesWarnings(b.TLS.ClientCAFile))
	r.Add("comet-cert", tlsfiles.SetWarnings([]string{b.CometTLS.CertFile}, []string{b.CometTLS.KeyFile}))
	r.Add("comet-ca", tlsfiles.AuthoritiesWarnings(b.CometTLS.CAFile))
}
