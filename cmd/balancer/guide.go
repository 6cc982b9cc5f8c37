package main

import "github.com/halleycomet/halley/internal/program/cli"

// guide orders the settings of `balancer serve` in the help, the example file and docs/reference/settings.md.
var guide = cli.Guide{
	Example: `Try it with balancer demo. To run it in front of two Bayeux servers:
  $ balancer --listen 0.0.0.0:8080 --admin 127.0.0.1:9090 \
      --comets http://10.0.0.1:8080,http://10.0.0.2:8080`,
	Common: []cli.Common{
		{Name: "listen", Brief: "Address for clients, HOST:PORT."},
		{Name: "comets", Brief: "Bayeux servers to use, besides those in gossip."},
		{Name: "gossip", Brief: "Address for gossip; needs HALLEY_CLUSTER_KEY."},
		{Name: "join", Brief: "Gossip addresses of other nodes."},
		{Name: "admin", Brief: "Address of the admin dashboard and /metrics."},
		{Name: "tls-cert", Brief: "Certificate files, to serve TLS."},
		{Name: "tls-key", Brief: "Private keys of the certificates."},
		{Name: "origins", Brief: "Allowed web origins; by default the same host."},
		{Name: "trusted-proxies", Brief: "Networks of proxies in front of the balancer."},
		{Name: "config", Brief: "YAML file; balancer config --example prints one."},
	},
	Topics: []cli.Topic{
		{Title: "The process", Settings: "listen tls-listen admin name path port-file log-level log-format watch-config demo-page demo-url"},
		{Title: "Discovery", Page: "routing.md#the-server-list", Settings: "gossip gossip-advertise join comets comets-file dns-interval dns-server"},
		{Title: "Routing", Page: "routing.md#how-a-client-stays-with-its-server", Settings: "keys place ip-prefix4 ip-prefix6 slow-start route-cookie shared-sessions learn-sessions learn-time"},
		{Title: "The browser cookie", Settings: "browser-cookie-name browser-cookie-domain browser-cookie-path browser-cookie-max-age browser-cookie-secure " +
			"browser-cookie-http-only browser-cookie-same-site browser-cookie-partitioned"},
		{Title: "Health checks", Page: "health-checks.md", Settings: "check check-path check-interval recheck-interval check-timeout fall rise passive-failures passive-window max-ejected"},
		{Title: "Limits", Page: "edge.md#limits", Settings: "handshake-rate handshake-burst handshake-wait handshake-rate-prefix requests-per-ip max-conns max-conns-per-ip " +
			"comet-max-conns comet-max-held comet-max-waiting comet-max-queue comet-sources queue-time max-body"},
		{Title: "Timeouts", Settings: "read-timeout write-timeout idle-timeout dial-timeout redial connect-timeout upstream-timeout hold retry-min retry-max max-idle max-idle-time"},
		{Title: "Drains and restarts", Page: "drains.md", Settings: "drain-time drain-rate rebalance-after stop-delay stop-time handover-socket"},
		{Title: "TLS", Page: "edge.md#tls", Settings: "tls-cert tls-key tls-client-ca tls-client-cert tls-min-version tls-ticket-keys tls-handshake-timeout redirect-https hsts " +
			"comet-ca comet-cert comet-key comet-server-name comet-insecure"},
		{Title: "Headers and the PROXY protocol", Page: "edge.md#behind-another-proxy", Settings: "trusted-proxies forward-headers headers-with-underscores " +
			"request-id-header trace proxy-protocol comet-proxy-protocol"},
		{Title: "Origins", Page: "security.md#origins", Settings: "origins cors-headers"},
		{Title: "Access log", Page: "admin.md#access-log", Settings: "access-log access-log-format"},
	},
}
