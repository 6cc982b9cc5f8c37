package main

import (
	"time"

	"github.com/halleycomet/halley/balancer"
	"github.com/halleycomet/halley/internal/program/cli"
)

func declareDiscovery(s *cli.Settings, b *balancer.Config) {
	s.List(&b.Comets, "comets", "URL", "Servers to use besides the comets found by gossip. Any Bayeux server can be listed, not "+
		"only Halley's comets. Write http://host:port or https://host:port for one server, dns://name:port for every address of "+
		"a name, or srv://_service._tcp.name for SRV records (dns+https and srv+https use TLS). Options follow after a space: "+
		"name=NAME for display, weight=N, backup, ipv4, ipv6. Balancers with the same list route clients in the same way.").Example("http://127.0.0.1:8081").
		Form(`write a server as "http://host:8080 name=a weight=2"; only comets-file takes mappings`)
	// Another program may write this file after the balancer has started. With Path, a missing file would be a usage error,
	// after which systemd does not restart the service.
	s.String(&b.Discovery.CometsFile, "comets-file", "FILE", "File that lists more servers in the format of --comets, one per line "+
		"or as a YAML sequence. The balancer checks it for changes every second.")
	s.Duration(&b.Discovery.DNSInterval, "dns-interval", "Time between DNS lookups of a dns:// or srv:// entry.")
	s.String(&b.Discovery.DNSServer, "dns-server", "ADDR", "DNS server to query for dns:// and srv:// entries, HOST:PORT. If empty, the system's resolver is used.")
}

func declareRouting(s *cli.Settings, r *balancer.Routing) {
	s.Int(&r.IPPrefix4, "ip-prefix4", "BITS", "How many leading bits of an IPv4 address identify a client for routing and for --handshake-rate-prefix.")
	s.Int(&r.IPPrefix6, "ip-prefix6", "BITS", "How many leading bits of an IPv6 address identify a client for routing and for the limits per address.")
	s.Duration(&r.SlowStart, "slow-start", "How long it takes until a server that has just become healthy gets its full share of "+
		"new sessions. 0 disables slow start.").Typical(30 * time.Second)
	s.String(&r.RouteCookie, "route-cookie", "NAME", "Name of the cookie that your previous proxy used to keep users on their "+
		"servers. Set it so that those users stay logged in. For example, the values java-1 and abc.java-1 (a JSESSIONID with a "+
		"route) both select the server with name=java-1 in --comets.")
	s.Bool(&r.SharedSessions, "shared-sessions", "Declare that the listed servers share their sessions, as Faye servers do with "+
		"Redis. When a server fails or is drained, its clients continue their sessions on another server.")
	s.Int(&r.LearnSessions, "learn-sessions", "SESSIONS", "How many clientIds of other Bayeux servers to remember, so that clients "+
		"without cookies stay on their server. 0 remembers none.")
	s.Duration(&r.LearnTime, "learn-time", "Forget a clientId remembered by --learn-sessions when its session has been idle for this long. A request over HTTP or a /meta/connect on a WebSocket counts as activity.")
}
