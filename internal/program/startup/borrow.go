package startup

import (
	"github.com/halleycomet/halley/internal/program/cli"
)

// borrowTLS makes a program ignore a certificate that a shared environment has for the other program.
// Each program used to read only its own variables, and an update must not change whether it uses
// TLS or whom it trusts.
//
// speaksTLS reports whether a certificate in the other program's variables is for this one, too.
// The other program's CA file is used only with such a certificate: a program that has its own, or
// none, may rely on the system's CAs.
func (n Names) borrowTLS(s *cli.Settings, speaksTLS func(variable func(name string) string) bool) {
	whose, ownCert, theirCert, ownCA := "the comets'", "tls-cert", "tls-cert-file", "comet-ca"
	if n.program == Comet.program {
		whose, ownCert, theirCert, ownCA = "the balancer's", "tls-cert-file", "tls-cert", "oort-ca-file"
	}
	s.Borrow([]string{"tls-cert", "tls-key"}, speaksTLS,
		"ignored, since the certificate seems to be "+whose+"; set "+cli.Variable(ownCert)+" or --tls-cert to use TLS here")
	s.Borrow([]string{"comet-ca"}, func(func(string) string) bool { return s.Source("tls-cert") == cli.Variable(theirCert) },
		"ignored, since the CAs seem to be "+whose+"; set "+cli.Variable(ownCA)+" or --comet-ca to trust them here")
}
