package main

import (
	"errors"
	"strings"

	"github.com/halleycomet/halley/comet/access"
	"github.com/halleycomet/halley/comet/backend"
	"github.com/halleycomet/halley/internal/files/tlsfiles"
	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/program/startup"
)

// security has the settings for TLS and access control.
type security struct {
	access    access.Config
	userClaim string
	backend   backend.Config

	certFiles []string
	keyFiles  []string // in the same order
	cometCA   string
}

func declareTLS(s *cli.Settings, set *settings) {
	s.Topic("TLS and origins", "")
	t := &set.security
	startup.Comet.DeclareCertificate(s, &t.certFiles, &t.keyFiles, "--listen", set.sharesCertificate)
	startup.Comet.DeclareCometCA(s, &t.cometCA)
	startup.DeclareOrigins(s, &set.comet.Origins, &set.comet.CORSHeaders)
}

func declareAccess(s *cli.Settings, t *security) {
	s.Topic("Tokens and rules", "")
	c := &t.access
	*c = access.DefaultConfig()
	s.String(&c.KeyFile, "jwt-key-file", "FILE", "PEM file with the public keys (RSA, EC, Ed25519) or certificates that verify "+
		"clients' tokens (JWT). The file is reloaded when it changes. If --jwt-key-file, --jwt-jwks-file or --jwt-secret-file is "+
		"set, clients need a token.")
	s.String(&c.JWKSFile, "jwt-jwks-file", "FILE", "JSON Web Key Set that verifies clients' tokens, instead of --jwt-key-file. "+
		"Give a file, or the https URL at which an identity provider publishes its keys (jwks_uri).")
	s.String(&c.SecretFile, "jwt-secret-file", "FILE", "File with an HMAC secret of at least 32 bytes, instead of --jwt-key-file.")
	s.Words(&c.Algorithms, "jwt-algorithms", "NAME", access.Algorithms(), "Signature algorithms to accept, any of "+strings.Join(access.Algorithms(), ", ")+". If empty, all algorithms that match "+
		"the keys are accepted.")
	s.String(&c.Issuer, "jwt-issuer", "NAME", "Required issuer (iss) of tokens. If empty, any issuer is accepted.")
	s.List(&c.Audience, "jwt-audience", "NAME", "Accept only tokens whose audience (the claim aud) is one of these names, so that a token for "+
		"another application cannot log in here. The name none stands for tokens without aud. If the list is empty, a comet with public keys accepts "+
		"only tokens without aud, and one with --jwt-secret-file accepts any audience. You must set it if --jwt-jwks-file is a URL.")
	s.Duration(&c.Leeway, "jwt-leeway", "How far the clocks of token issuers may differ from this comet's clock.")
	s.Bool(&c.RequireExpiry, "jwt-require-expiry", "Reject tokens that do not expire (exp).")
	s.List(&c.Fields, "jwt-fields", "FIELD", "Fields in the ext of a handshake that may contain the token. If none does, the token is read from the header Authorization: Bearer.")
	s.Bool(&c.EndExpired, "jwt-end-expired", "End a session when its token expires, so that the client returns with a new one.")
	s.Bool(&c.Anonymous, "anonymous", "Accept anonymous users, who send neither a token nor --backend-cookie. A token or cookie "+
		"that is sent must still be valid.")
	s.String(&c.RulesFile, "rules-file", "FILE", "YAML file with the rules for who may subscribe to, publish to and create which channels "+
		"(docs/reference/channel-rules.md). Whatever no rule allows is denied. The file is reloaded when it changes. Without it, every client may use "+
		"every channel. A comet therefore refuses to start without it if clients log in (by tokens or --backend-cookie), or if --oort links it to "+
		"other servers.")
	s.String(&t.userClaim, "user-claim", "NAME", "Token claim that names a client's user, such as sub. A message to that user "+
		"reaches all of the user's sessions, on any comet. If empty, the claim is sub when HALLEY_API_TOKEN, --backend-cookie or "+
		"--presence-channels is set; otherwise sessions have no user.")
}

func declareBackend(s *cli.Settings, c *backend.Config) {
	s.Topic("The backend", "")
	s.String(&c.URL, "backend-url", "URL", "URL at which the comet calls your backend. Use https, or http in a network that you "+
		"trust. Rules with ask need this setting.")
	s.String(&c.Cookie, "backend-cookie", "NAME", "Name of the cookie by which your backend identifies clients that have no token.")
	s.List(&c.Channels, "backend-channels", "CHANNEL", "Service channels and patterns whose messages and remote calls are passed to your backend.")
	s.Secret(&c.Secret, "backend-secret", "Secret that signs requests to --backend-url: whsec_ followed by 24 to 64 bytes in "+
		"base64. To rotate it, list several secrets separated by commas.")
}

// sharesCertificate reports whether a certificate in the balancer's variables is for this comet,
// too. It is not if HALLEY_TLS_LISTEN is set, which only balancers have, or if the comet's URL is
// http.
func (s *settings) sharesCertificate(variable func(name string) string) bool {
	return variable("HALLEY_TLS_LISTEN") == "" && !strings.HasPrefix(strings.ToLower(s.url()), "http:")
}

// hasCertificate reports whether there is a certificate, or a part of one.
func (set *security) hasCertificate() bool { return len(set.certFiles)+len(set.keyFiles) > 0 }

// scheme returns the scheme of the listener's URLs.
func (set *security) scheme() string {
	if set.hasCertificate() {
		return "https"
	}
	return "http"
}

// accessToCheck stands in for the backend that the node will add, since rules may need one.
func (set *security) accessToCheck() *access.Config {
	cfg := set.access
	if set.backend.URL != "" {
		cfg.Backend = new(backend.Client)
	}
	return &cfg
}

// check reports what is wrong. url is the value of --url, or empty.
func (set *security) check(r *cli.Report, url string) {
	certErr, keyErr := tlsfiles.Check(set.certFiles, set.keyFiles)
	r.Add("tls-cert", certErr)
	r.Add("tls-key", keyErr)
	if scheme, _, _ := strings.Cut(strings.ToLower(url), "://"); set.hasCertificate() && (scheme == "http" || scheme == "ws") {
		r.Add("url", errors.New("must be an https URL, since there is a certificate"))
	}
	r.All(set.accessToCheck().Validate(), nil)
	_, err := tlsfiles.Client(set.cometCA)
	r.Add("comet-ca", err)
}
