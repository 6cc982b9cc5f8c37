package settings

import (
	"time"

	"github.com/halleycomet/halley/balancer/internal/accesslog"
	"github.com/halleycomet/halley/balancer/internal/headers"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/program/startup"
	"github.com/halleycomet/halley/internal/web/clientip"
	"github.com/halleycomet/halley/internal/web/origins"
)

func declareTLS(s *cli.Settings, p *Program) {
	s.Topic("TLS", "edge.md#tls")
	t := &p.Balancer.TLS
	// A certificate that is set for comets must not make a plain --listen use TLS.
	speaksTLS := func(func(string) string) bool { return p.TLSListen != "" }
	startup.Balancer.DeclareCertificate(s, &t.CertFiles, &t.KeyFiles, "--tls-listen, or on --listen if --tls-listen is empty,", speaksTLS)
	s.Path(&t.ClientCAFile, "tls-client-ca", "PEM file with the certificate authorities (CAs) that sign client certificates. If empty, clients are "+
		"not asked for a certificate.")
	cli.Enum(s, &t.ClientCert, "tls-client-cert", []ClientCert{ClientCertRequest, ClientCertRequire}, "With --tls-client-ca, whether clients may "+
		"(request) or must (require) present a certificate.").Default(ClientCertRequire)
	s.String(&t.MinVersion, "tls-min-version", "1.2|1.3", "Minimum TLS version for clients.").Default("1.2").Check(cli.OneOf("1.2", "1.3"))
	s.String(&t.TicketKeysFile, "tls-ticket-keys", "FILE", "File with the keys of TLS session tickets, so that clients resume their sessions after "+
		"a restart and at other balancers that share the file. If the file does not exist, the balancer creates it and adds a new key every day. If "+
		"empty, the keys survive a handover but no other restart.").Created()
	s.Duration(&t.HandshakeTimeout, "tls-handshake-timeout", "Timeout for a client's TLS handshake.").
		Default(5 * time.Second).Check(cli.Positive).Reloadable()
	s.Int(&t.RedirectPort, "redirect-https", "PORT", "Redirect plain HTTP requests to https on this port, with status 308. This is the port that "+
		"clients see, usually 443. 0 disables it.").Check(checkPort).Reloadable()
	s.Duration(&t.HSTS, "hsts", "How long browsers should use https only, sent as Strict-Transport-Security. 0 disables it.").
		Check(checkWholeSeconds).Reloadable().Typical(365 * 24 * time.Hour)
	declareCometTLS(s, &p.Balancer.CometTLS)
}

func declareCometTLS(s *cli.Settings, t *CometTLS) {
	startup.Balancer.DeclareCometCA(s, &t.CAFile)
	s.Path(&t.CertFile, "comet-cert", "PEM file with the client certificate that the balancer presents to servers that ask for one.")
	s.Path(&t.KeyFile, "comet-key", "PEM file with the private key of --comet-cert.")
	s.String(&t.ServerName, "comet-server-name", "NAME", "Host name to expect in the servers' certificates. With or without TLS, it is also the "+
		"Host header of health checks. If empty, the host in each server's URL is used.")
	s.Bool(&t.Insecure, "comet-insecure", "Do not verify the servers' certificates. Use this only for testing.")
}

func declareHeaders(s *cli.Settings, b *Balancer) {
	s.Topic("Headers and the PROXY protocol", "edge.md#behind-another-proxy")
	s.List(&b.TrustedProxies, "trusted-proxies", "CIDR", "Networks of proxies whose X-Forwarded-*, Forwarded and PROXY protocol headers are trusted.").
		Check(eachParses(clientip.ParseProxies)).Reloadable()
	s.List(&b.ForwardHeaders, "forward-headers", "HEADER", "Headers that tell servers about the client, any of x-forwarded-for, x-forwarded-proto, "+
		"x-forwarded-host, x-forwarded-port, x-real-ip, forwarded. Incoming headers of this kind are removed unless the sender is in --trusted-proxies.").
		Default([]string{headers.ForwardFor, headers.ForwardProto, headers.ForwardHost}).Check(eachParses(headers.ParseForward)).Reloadable()
	cli.Enum(s, &b.HeadersWithUnderscores, "headers-with-underscores", []headers.Underscores{headers.UnderscoresSafe, headers.UnderscoresDrop, headers.UnderscoresPass},
		"What to do with request headers whose names contain an underscore or another unusual character. CGI, WSGI, Rack and PHP cannot tell "+
			"X_Forwarded_For from X-Forwarded-For. safe removes those that look like a header that the balancer sets or removes, drop removes all of them, "+
			"and pass keeps them.").Default(headers.UnderscoresSafe).Reloadable()
	s.String(&b.RequestIDHeader, "request-id-header", "HEADER", "Name of the header that carries the request ID. An ID from a trusted proxy is "+
		"passed on; otherwise the balancer generates one. Empty disables request IDs.").Default("X-Request-Id").Check(checkIDHeader).Reloadable()
	cli.Enum(s, &b.Trace, "trace", []headers.Trace{headers.TraceOff, headers.TraceOn, headers.TraceSampled}, "Whether to add a traceparent header "+
		"(W3C Trace Context) to requests without one. on leaves sampling to the servers; sampled asks them to record the trace.").
		Default(headers.TraceOff).Reloadable()
	cli.Enum(s, &b.ProxyProtocol, "proxy-protocol", []ProxyProtocol{ProxyProtocolOff, ProxyProtocolOptional, ProxyProtocolRequired},
		"Whether client connections begin with a PROXY protocol header (version 1 or 2), before TLS. Only --trusted-proxies may send one.").
		Default(ProxyProtocolOff)
	cli.Enum(s, &b.CometProxyProtocol, "comet-proxy-protocol", []upstream.ProxyVersion{upstream.ProxyOff, upstream.ProxyV1, upstream.ProxyV2},
		"Version of the PROXY protocol header to send to servers. Each client connection then needs its own connection to a server.").
		Default(upstream.ProxyOff)
}

func declareOrigins(s *cli.Settings, b *Balancer) {
	s.Topic("Origins", "security.md#origins")
	allowed, corsHeaders := startup.DeclareOrigins(s, &b.Origins, &b.CORSHeaders)
	allowed.Check(parses(origins.Parse)).Reloadable()
	corsHeaders.Default([]string{"*"}).Check(origins.CheckHeaders).Reloadable()
}

func declareAccessLog(s *cli.Settings, b *Balancer) {
	s.Topic("Access log", "admin.md#access-log")
	s.String(&b.AccessLog, "access-log", "FILE", "Log every finished request to this file, or to stdout or stderr. Empty disables the access log.").Created()
	cli.Enum(s, &b.AccessLogFormat, "access-log-format", []accesslog.Format{accesslog.JSON, accesslog.Combined}, "Format of the access log: json, "+
		"or combined as in Apache and nginx.").Default(accesslog.JSON)
}
