package settings

import (
	"time"

	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/program/startup"
)

func declareLimits(s *cli.Settings, b *Balancer) {
	s.Topic("Limits", "edge.md#limits")
	l := &b.Limits
	s.Int(&b.HandshakeRate, "handshake-rate", "PER SECOND", "A fixed limit on new sessions per second and server, counted as handshakes over HTTP "+
		"and WebSocket upgrades. With 100 and three servers that accept new sessions, the balancer admits 300 a second, and further clients wait. Set "+
		"it only if you know what your servers can take, because it also slows a failover. With 0, the balancer adapts: it admits up to 500 a second "+
		"for each server, fewer while a server is slow to reply, and in addition the clients of a server that has died.").
		Check(cli.NotNegative).Reloadable()
	s.Duration(&b.HandshakeBurst, "handshake-burst", "Burst size for --handshake-rate, as a duration: 1s admits one second's worth of handshakes at "+
		"once after a pause.").Default(250 * time.Millisecond).Check(cli.Between(0, time.Minute)).Reloadable()
	s.Duration(&b.HandshakeWait, "handshake-wait", "How long a handshake or upgrade waits for its turn before it is refused. A random time between "+
		"--retry-min and --retry-max is added. The total is at most 8 s, or 4 s for an upgrade.").
		Default(2 * time.Second).Check(cli.Between(0, time.Minute)).Reloadable()
	s.Int(&b.HandshakeRatePrefix, "handshake-rate-prefix", "PER SECOND", "How many handshakes and upgrades to admit per second from one client "+
		"network, whose size is --ip-prefix4 or --ip-prefix6. Allow for many clients behind one IP address. 0 means no limit.").
		Check(cli.NotNegative).Reloadable()
	s.Int(&b.RequestsPerIP, "requests-per-ip", "PER SECOND", "How many requests to admit per second from one client IP. Allow for many clients "+
		"behind one IP address. 0 means no limit.").Check(cli.NotNegative).Reloadable()
	s.Int(&b.MaxConns, "max-conns", "CONNECTIONS", "Maximum number of client connections. Idle ones are closed to make room. 0 derives the limit "+
		"from the number of files that the process may open.").Check(cli.NotNegative).Reloadable()
	s.Int(&b.MaxConnsPerIP, "max-conns-per-ip", "CONNECTIONS", "Maximum number of connections from one client IP. Addresses in --trusted-proxies "+
		"are exempt. 0 means no limit.").Check(cli.NotNegative).Reloadable()
	s.Int(&l.Comet.MaxConns, "comet-max-conns", "CONNECTIONS", "Maximum number of connections in use to one server, counting requests, held polls "+
		"and WebSockets. 0 means no limit.").Check(cli.NotNegative).Reloadable()
	s.Int(&l.Comet.MaxHeld, "comet-max-held", "POLLS", "Maximum number of requests with a /meta/connect in progress at one server. 0 means no limit.").
		Check(cli.NotNegative).Reloadable()
	s.Int(&l.Comet.MaxWaiting, "comet-max-waiting", "REQUESTS", "Maximum number of requests other than held polls that are waiting for a response "+
		"from one server. 0 means no limit.").Check(cli.NotNegative).Reloadable()
	s.Int(&l.Comet.MaxQueue, "comet-max-queue", "REQUESTS", "How many requests may wait for one server that has reached --comet-max-conns, "+
		"--comet-max-held or --comet-max-waiting. Further requests are refused at once, so 0 means no queue. Even without those limits, at most this "+
		"many application requests (those outside --path) wait for a server that has stopped responding, as they do for up to 20 s to keep their users "+
		"logged in.").Default(1024).Check(cli.NotNegative).Reloadable()
	s.List(&b.CometSources, "comet-sources", "IP", "Local IP addresses from which to connect to servers. Each address has enough ports for about "+
		"25,000 clients per server. This works only on Linux. If empty, the system chooses the address.").Check(checkSources).Reloadable()
	s.Duration(&l.QueueTime, "queue-time", "How long a request may wait in a server's queue (see --comet-max-queue) before it is refused.").
		Default(5 * time.Second).Check(cli.Positive).Reloadable()
	s.Bytes(&l.MaxBody, "max-body", "Maximum size of a request body under --path. Other paths have no limit.").
		Default(1 << 20).Check(cli.Positive).Reloadable()
}

func declareTimeouts(s *cli.Settings, l *Limits) {
	s.Topic("Timeouts", "")
	read, write, idle := startup.DeclareTimeouts(s, &l.ReadTimeout, &l.WriteTimeout, &l.IdleTimeout)
	read.Default(10 * time.Second).Check(cli.Positive)
	write.Default(30 * time.Second).Check(cli.Positive)
	idle.Default(90 * time.Second).Check(cli.Positive)
	s.Duration(&l.DialTimeout, "dial-timeout", "Timeout for connecting to a server.").Default(time.Second).Check(cli.Positive).Reloadable()
	s.Duration(&l.Redial, "redial", "How long to keep retrying when connecting to a server times out. After this time the server is marked suspect, "+
		"and its health checks decide whether it is down.").Default(time.Second).Check(cli.Positive).Reloadable()
	s.Duration(&l.ConnectTimeout, "connect-timeout", "How long a server may hold a poll (a /meta/connect request), or pause in a streamed response.").
		Default(5 * time.Minute).Check(cli.Positive).Reloadable()
	s.Duration(&l.UpstreamTimeout, "upstream-timeout", "How long a server may send nothing while it responds to a request other than a "+
		"/meta/connect.").Default(30 * time.Second).Check(cli.Positive).Reloadable()
	s.Duration(&l.Hold, "hold", "How long a request waits when no server can take it. Handshakes and polls wait longer, by a random time between "+
		"--retry-min and --retry-max, but at most 8 s in total.").Default(2 * time.Second).Check(cli.NotNegative).Reloadable()
	s.Duration(&l.RetryMin, "retry-min", "Minimum extra time that a handshake or a poll waits before it is refused.").
		Default(2 * time.Second).Check(cli.Positive).Reloadable()
	s.Duration(&l.RetryMax, "retry-max", "Maximum extra time that a handshake or a poll waits before it is refused. Each waits for a random time "+
		"between --retry-min and --retry-max.").Default(5 * time.Second).Reloadable()
	s.Int(&l.MaxIdle, "max-idle", "CONNECTIONS", "How many idle connections to keep open to each server.").
		Default(256).Check(cli.NotNegative).Reloadable()
	// The default is below the 5 s of Node.js.
	s.Duration(&l.MaxIdleTime, "max-idle-time", "Close idle connections to servers after this time. Set it lower than the servers' own idle timeout.").
		Default(4 * time.Second).Check(cli.Positive).Reloadable()
}
