package main

import (
	"time"

	"github.com/halleycomet/halley/balancer"
	"github.com/halleycomet/halley/internal/program/cli"
)

func declareDiscovery(s *cli.Settings, b *balancer.Config) {
	s.List(&b.Comets, "comets", "URL", "Comets to use besides those found by gossip: http://host:port or https://host:port, dns://name:port for every address of a name, or srv://_service._tcp.name for SRV records (dns+https, srv+https for TLS). Options follow after a space: name=NAME for display, weight=N, backup, ipv4, ipv6. Balancers with the same list route clients alike.").Example("http://127.0.0.1:8081")
	// Another program may write this file after the balancer has started. With Path, a missing file would be a usage error,
	// after which systemd does not restart the service.
	s.String(&b.Discovery.CometsFile, "comets-file", "FILE", "File with more comets in the same format, one per line or as a YAML sequence. Checked for changes every second.")
	s.Duration(&b.Discovery.DNSInterval, "dns-interval", "Pause between lookups of a name.")
	s.String(&b.Discovery.DNSServer, "dns-server", "ADDR", "Name server to ask, HOST:PORT. Empty uses the system's.")
}

func declareRouting(s *cli.Settings, r *balancer.Routing) {
	s.Int(&r.IPPrefix4, "ip-prefix4", "BITS", "How many leading bits of an IPv4 address identify a client for routing.")
	s.Int(&r.IPPrefix6, "ip-prefix6", "BITS", "How many leading bits of an IPv6 address identify a client for routing.")
	s.Duration(&r.SlowStart, "slow-start", "How long it takes until a comet that has just become healthy gets its full share of new sessions. 0 disables it.").Typical(30 * time.Second)
	s.String(&r.RouteCookie, "route-cookie", "NAME", "Cookie by which your former proxy kept users with their servers, so that they stay logged in. Its value is a server's name= in --comets, or ends in .NAME, as in a JSESSIONID with a route.")
	s.Bool(&r.SharedSessions, "shared-sessions", "The listed servers keep their sessions in a common store, as Faye does with Redis. When one dies or drains, its clients keep their sessions and go on at another.")
	s.Int(&r.LearnSessions, "learn-sessions", "SESSIONS", "How many clientIds of other Bayeux servers to remember, so that clients without cookies stay on their comet. 0 disables it.")
	s.Duration(&r.LearnTime, "learn-time", "Forget a clientId remembered by --learn-sessions when its session has been idle for this long. A request over HTTP or a /meta/connect on a WebSocket counts as activity.")
}
