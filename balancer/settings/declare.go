package settings

import (
	"cmp"
	"os"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/net/discovery"
	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/program/startup"
)

// Declare declares all settings, in the order of the help, and returns their variables with the defaults in them.
func Declare(s *cli.Settings) *Program {
	p := &Program{}
	b := &p.Balancer
	declareProcess(s, p)
	declareDiscovery(s, p)
	declareRouting(s, p)
	b.Cookie = bayeux.DefaultCookie()
	s.MarkReloadable(startup.DeclareCookie(s, &b.Cookie)...)
	declareHealthChecks(s, b)
	declareLimits(s, b)
	declareTimeouts(s, &b.Limits)
	declareDrains(s, p)
	declareTLS(s, p)
	declareHeaders(s, b)
	declareOrigins(s, b)
	declareAccessLog(s, b)
	_ = p.useKeys() // The default has no unknown key.
	return p
}

func declareProcess(s *cli.Settings, p *Program) {
	s.Topic("The process", "")
	host, _ := os.Hostname()
	p.Settings = startup.Declare(s, "127.0.0.1:8080", cmp.Or(host, "balancer"), startup.Usage{
		Listen: "clients",
		Name:   "Name of this balancer in the cluster.",
		Admin:  "the admin dashboard, /healthz, /readyz, /metrics, /comets, /log-level and /debug/pprof/",
		TLSListen: "Additional address for clients that use TLS, HOST:PORT. To listen only here, add --listen \"\". " +
			"If --tls-listen is not set and there is a certificate (--tls-cert), --listen uses TLS.",
	})
	s.JoinedList(&p.Balancer.Path, "path", "PATH", startup.PathUsage+" Of several endpoints, the first decides whether a server is healthy.").
		Default("/cometd").Check(checkPaths)
	p.DeclareOutput()
	s.MarkReloadable("log-level")
	s.Bool(&p.WatchConfig, "watch-config", "Reload the settings within 2 s when the --config file changes. SIGHUP always reloads them.").
		Default(true)
	s.Bool(&p.DemoPage, "demo-page", "Serve the page of `balancer demo` at / and /demo/. Anyone who opens it can drain comets, and kill those that "+
		"run with --demo-kill. For demonstrations only.")
	s.String(&p.DemoURL, "demo-url", "URL", "With --demo-page, print a line with this address of the page when the cluster is ready.").
		Check(checkDemoURL)
}

func declareDiscovery(s *cli.Settings, p *Program) {
	s.Topic("Discovery", "routing.md#the-server-list")
	p.DeclareGossip()
	b := &p.Balancer
	s.List(&b.Comets, "comets", "URL", "Servers to use besides the comets found by gossip. Any Bayeux server can be listed, not only Halley's "+
		"comets. Write http://host:port or https://host:port for one server, dns://name:port for every address of a name, or srv://_service._tcp.name "+
		"for SRV records (dns+https and srv+https use TLS). Options follow after a space: name=NAME for display, weight=N, backup, ipv4, ipv6. "+
		"Balancers with the same list route clients in the same way.").
		Check(parses(discovery.Parse)).Reloadable().Example("http://127.0.0.1:8081").
		Form(`write a server as "http://host:8080 name=a weight=2"; only comets-file takes mappings`)
	// Another program may write this file after the balancer has started. With Path, a missing file would be a usage error,
	// after which systemd does not restart the service.
	s.String(&b.Discovery.CometsFile, "comets-file", "FILE", "File that lists more servers in the format of --comets, one per line or as a YAML "+
		"sequence. The balancer checks it for changes every second.")
	s.Duration(&b.Discovery.DNSInterval, "dns-interval", "Time between DNS lookups of a dns:// or srv:// entry.").
		Default(5 * time.Second).Check(cli.Positive).Reloadable()
	s.String(&b.Discovery.DNSServer, "dns-server", "ADDR", "DNS server to query for dns:// and srv:// entries, HOST:PORT. If empty, the system's "+
		"resolver is used.").Check(checkDNSServer)
}

func declareRouting(s *cli.Settings, p *Program) {
	s.Topic("Routing", "routing.md#how-a-client-stays-with-its-server")
	b, r := &p.Balancer, &p.Balancer.Routing
	s.Words(&p.keys, "keys", "KEY", allKeys, "What the balancer uses to keep a client on its server: any of client-id (the Bayeux clientId), cookie "+
		"and ip (the client IP).").Default(allKeys).Reloadable()
	cli.Enum(s, &b.Place, "place", []fleet.Place{fleet.PlaceAuto, fleet.PlaceLoad, fleet.PlaceIP}, "How to choose the server for a new client: by "+
		"load (the less loaded of two random servers, similar to leastconn) or by a hash of the client IP. A user who is logged in at a server stays "+
		"there. With auto, Bayeux handshakes go by load, while a browser's first page and Faye's clients go by IP; only the browsers of a very busy IP are "+
		"spread over several servers. With load, those go by load too, which helps if one office fills a server. With ip, everything goes by IP, which "+
		"you need if logins are in URLs. A WebSocket without a cookie can go by load only if all servers use gossip or --learn-sessions is set.").
		Default(fleet.PlaceAuto).Reloadable()
	s.Int(&r.IPPrefix4, "ip-prefix4", "BITS", "How many leading bits of an IPv4 address identify a client for routing and for "+
		"--handshake-rate-prefix.").Default(32).Check(cli.Between(1, 32)).Reloadable()
	// IPv6 hosts take a new address within their /64 at least daily.
	s.Int(&r.IPPrefix6, "ip-prefix6", "BITS", "How many leading bits of an IPv6 address identify a client for routing and for the limits per "+
		"address.").Default(64).Check(cli.Between(1, 128)).Reloadable()
	s.Duration(&r.SlowStart, "slow-start", "How long it takes until a server that has just become healthy gets its full share of new sessions. 0 "+
		"disables slow start.").Default(10 * time.Second).Check(cli.NotNegative).Reloadable().Typical(30 * time.Second)
	s.String(&r.RouteCookie, "route-cookie", "NAME", "Name of the cookie that your previous proxy used to keep users on their servers. Set it so "+
		"that those users stay logged in. For example, the values java-1 and abc.java-1 (a JSESSIONID with a route) both select the server with "+
		"name=java-1 in --comets.").Check(checkCookieName).Reloadable()
	s.Bool(&r.SharedSessions, "shared-sessions", "Declare that the listed servers share their sessions, as Faye servers do with Redis. When a "+
		"server fails or is drained, its clients continue their sessions on another server.").Reloadable()
	// The range limits the memory to about 2 GB.
	s.Int(&r.LearnSessions, "learn-sessions", "SESSIONS", "How many clientIds of other Bayeux servers to remember, so that clients without cookies "+
		"stay on their server. 0 remembers none.").Check(cli.Between(0, 10_000_000)).Reloadable()
	s.Duration(&r.LearnTime, "learn-time", "Forget a clientId remembered by --learn-sessions when its session has been idle for this long. A "+
		"request over HTTP or a /meta/connect on a WebSocket counts as activity.").Default(5 * time.Minute).Check(cli.Positive).Reloadable()
}

func declareHealthChecks(s *cli.Settings, b *Balancer) {
	s.Topic("Health checks", "health-checks.md")
	cli.Enum(s, &b.Check, "check", []healthcheck.Kind{healthcheck.Connect, healthcheck.Bayeux, healthcheck.HTTP}, "Type of health check. connect "+
		"sends one small Bayeux message that creates no session, bayeux opens and closes a whole session, and http sends a GET request to --check-path.").
		Default(healthcheck.Connect).Reloadable()
	s.String(&b.CheckPath, "check-path", "PATH", "Path to request with --check http. A status from 200 to 399 is healthy.").
		Default("/").Check(checkPagePath).Reloadable()
	s.Duration(&b.CheckInterval, "check-interval", "Time between health checks of a healthy server.").
		Default(time.Second).Check(cli.Positive).Reloadable()
	s.Duration(&b.RecheckInterval, "recheck-interval", "Time between health checks of a server that is down or failed its last check.").
		Default(250 * time.Millisecond).Check(cli.Positive).Reloadable()
	// The default allows for a Java server in a full garbage collection, which is slow, but not dead.
	s.Duration(&b.CheckTimeout, "check-timeout", "Timeout for a health check.").Default(2 * time.Second).Check(cli.Positive).Reloadable()
	s.Int(&b.Fall, "fall", "CHECKS", "How many health checks in a row must fail before a server is marked down. That ends its sessions, so the "+
		"balancer also waits until another server that can replace it does better at the same time. If the checks get errors rather than no response, "+
		"they must also have failed for 5 s, or for 3 s if users get errors too. A server that refuses connections is marked down at once.").
		Default(2).Check(cli.Positive).Reloadable()
	s.Int(&b.Rise, "rise", "CHECKS", "How many health checks in a row must succeed before a server is marked healthy again.").
		Default(1).Check(cli.Positive).Reloadable()
	// The range limits how many clients are remembered for each server.
	s.Int(&b.Outliers.PassiveFailures, "passive-failures", "CLIENTS", "When requests of this many clients fail at a server within --passive-window, "+
		"the server is marked suspect and checked immediately. When handshakes of this many clients in a row fail at a server, it gets no new "+
		"sessions, unless --keys is ip. 0 disables both rules.").Default(5).Check(cli.Between(0, 100)).Reloadable()
	s.Duration(&b.Outliers.PassiveWindow, "passive-window", "Time window of --passive-failures.").
		Default(10 * time.Second).Check(cli.Positive).Reloadable()
	s.Int(&b.Outliers.MaxEjected, "max-ejected", "PERCENT", "Maximum percentage of servers (rounded up, at least one) that may be taken out of "+
		"service because of failed checks or requests. Servers that refuse connections, or have failed all checks and users for 20 s, are taken out "+
		"even beyond this limit.").Default(50).Check(checkPercent).Reloadable()
}

func declareDrains(s *cli.Settings, p *Program) {
	s.Topic("Drains and restarts", "drains.md")
	b := &p.Balancer
	s.Duration(&b.DrainTime, "drain-time", "How long a drain may take to move a server's clients to other servers. Set it higher than the time for "+
		"which servers hold a poll (their timeout setting). drain --wait also waits this long for downloads.").
		Default(time.Minute).Check(cli.Positive).Reloadable()
	s.Int(&b.DrainRate, "drain-rate", "PER SECOND", "The most clients per second that a drain or a rebalancing moves off a server. The balancer "+
		"moves fewer while their new sessions are slow to start, and more if --drain-time requires it. 0 means 500, or the value of --handshake-rate "+
		"if you have set that.").Check(cli.NotNegative).Reloadable()
	s.Duration(&b.RebalanceAfter, "rebalance-after", "Rebalance automatically once the load has been uneven for this long, while no server is "+
		"draining, joining or leaving. A client that has to handshake misses messages on channels that are not durable. 0 disables automatic "+
		"rebalancing.").Check(cli.NotNegative).Reloadable().Typical(5 * time.Minute)
	s.Duration(&p.StopDelay, "stop-delay", "How long to keep serving after SIGTERM while /readyz responds with 503, so that a proxy in front has "+
		"time to stop sending clients. --stop-time starts after this delay.").Check(cli.NotNegative).Typical(5 * time.Second)
	s.Duration(&b.StopTime, "stop-time", "How long requests in progress may take to finish when the balancer stops. WebSockets are closed one by "+
		"one over this time.").Default(5 * time.Second).Check(cli.Positive).Reloadable()
	s.String(&p.HandoverSocket, "handover-socket", "FILE", "Path of a Unix socket for restarts that refuse no connections. A new balancer with the "+
		"same path takes over the listening sockets of the running balancer, which then stops. Empty disables handovers.").
		Check(checkSocketPath).Created()
}
