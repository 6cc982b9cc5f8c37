// Package settings declares the settings of `balancer serve`.
//
// A setting is a field in this file and one declaration in a file declare*.go, which gives its name, help, default and
// range, and says whether it can be reloaded. Its topic is that of the declarations around it. The flag, the variable, the
// key in the settings file, the help, the table in the manual, [Default], [Balancer.Validate] and [Balancer.Reload] all follow
// from that declaration. The comment on a field says only what its help does not. Rules that involve several settings are
// in check.go.
//
// A running balancer reads only the plain fields. It must read a reloadable one from its current configuration at each use.
//
// The package starts no goroutines and has no locks.
package settings

import (
	"strings"
	"time"

	"github.com/halleycomet/halley/balancer/internal/accesslog"
	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/headers"
	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/program/startup"
)

// Program has all settings. Those outside Balancer are read only by cmd/balancer.
type Program struct {
	*startup.Settings
	Balancer Balancer

	WatchConfig    bool
	DemoPage       bool
	DemoURL        string
	StopDelay      time.Duration
	HandoverSocket string

	keys []string // Balancer.Keys as the user writes them
}

// ListenUsesTLS reports whether --listen uses TLS. It does if there is a certificate and no --tls-listen, as in a comet.
func (p *Program) ListenUsesTLS() bool { return p.TLSListen == "" && p.Balancer.TLS.Any() }

// Balancer has the settings that package balancer reads.
type Balancer struct {
	Path string // see [Balancer.Paths]

	// Comets has entries in the format of package discovery. A comet is identified by its normalised URL, which for one found
	// through DNS contains its IP address. If a comet is listed more than once, the first entry counts, and Comets comes before
	// the file. If a listed comet also gossips, with the same host and port, it counts once, under its gossip name. Comets that
	// disappear from the list are drained.
	Comets    []string
	Discovery Discovery

	Keys    fleet.Keys
	Place   fleet.Place
	Routing Routing
	Cookie  bayeux.Cookie

	Check           healthcheck.Kind
	CheckPath       string        // may have a query
	CheckInterval   time.Duration // varies by up to 10 %
	RecheckInterval time.Duration
	CheckTimeout    time.Duration // includes the dial

	// Fall does not apply to a refused connection, which counts at once. Two failures are always enough for a comet that
	// gossip reports as failed.
	Fall int

	// Rise also applies to a suspect comet. One that repeatedly fails within a minute of recovering must wait in addition.
	// That wait doubles each time, up to a minute.
	Rise     int
	Outliers Outliers

	HandshakeRate int
	Admission
	CometSources []string // used in turn, each for the comets of its IP version
	Limits       Limits

	DrainTime      time.Duration // polls that are still held shortly before its end are cut off
	DrainRate      int
	RebalanceAfter time.Duration
	StopTime       time.Duration

	TLS      TLS
	CometTLS CometTLS

	// TrustedProxies may have networks and single addresses. The client is the rightmost address outside them.
	TrustedProxies []string

	// ForwardHeaders from TrustedProxies are kept or extended. From everyone else, X-Real-IP and all headers that begin with
	// X-Forwarded- are removed too.
	ForwardHeaders         []string
	HeadersWithUnderscores headers.Underscores

	// RequestIDHeader is sent to the comet and back to the client, and its ID is in the access log. An ID from TrustedProxies
	// is kept if it has at most 64 letters, digits or -._~+/=:@ characters. A new one has 128 random bits.
	RequestIDHeader    string
	Trace              headers.Trace
	ProxyProtocol      ProxyProtocol
	CometProxyProtocol upstream.ProxyVersion

	Origins     []string // if empty, the servers decide on JSONP
	CORSHeaders []string

	AccessLog       string // also has closed WebSockets; if the file is moved away, it is created again
	AccessLogFormat accesslog.Format
}

// Paths returns the Bayeux endpoints, of which there is at least one. A servlet mapping such as /cometd/* stands for /cometd.
func (b *Balancer) Paths() []string { return splitPaths(b.Path) }

func splitPaths(list string) []string {
	paths := strings.Split(list, ",")
	for i, path := range paths {
		path = strings.TrimSpace(path)
		if path == "/*" {
			path = "/"
		}
		paths[i] = strings.TrimSuffix(path, "/*")
	}
	return paths
}

// ListsComets reports whether any comets are configured, including those of a file.
func (b *Balancer) ListsComets() bool { return len(b.Comets) > 0 || b.Discovery.CometsFile != "" }

// Discovery says where to find comets that do not gossip, in addition to [Balancer.Comets].
type Discovery struct {
	// CometsFile may have comments after #, or YAML mappings with url, name, weight, backup and family. A file that cannot be
	// used, or lists no comet, changes nothing.
	CometsFile string

	// DNSInterval varies by up to 10 %. New comets are used at once. A missing comet is drained when the next answer lacks
	// it, too. No answer, or an empty one, changes nothing.
	DNSInterval time.Duration
	DNSServer   string
}

// Routing says how to choose a comet, in addition to [Balancer.Keys] and [Balancer.Place].
type Routing struct {
	// Shorter prefixes keep clients whose address changes within a network on their comet, but send whole networks to one comet.
	IPPrefix4, IPPrefix6 int

	// SlowStart does not apply to comets that are healthy when the balancer starts, or to sessions placed by address or by a
	// replaced cookie.
	SlowStart time.Duration

	// RouteCookie is read while a browser has no affinity cookie of the balancer's, and is never set.
	RouteCookie    string
	SharedSessions bool // LearnSessions then has no effect

	// LearnSessions are learnt from the replies to handshakes, so each balancer knows only what it has seen. An entry takes
	// about 200 bytes, and the least recently used is dropped first.
	LearnSessions int
	LearnTime     time.Duration // must be above the time that comets hold a poll
}

// Outliers says how failed requests reveal a bad comet, in addition to health checks, and how many comets may be out of use
// at a time.
type Outliers struct {
	// PassiveFailures counts connections that hang or break, invalid or late answers, and the statuses 500, 502, 503 and 504.
	// Each client counts once, and one address can contribute at most half of the count.
	PassiveFailures int
	PassiveWindow   time.Duration

	// MaxEjected exists because the cause of many failures at once may be this balancer's own network. A comet that would
	// exceed it becomes suspect instead of down.
	MaxEjected int
}

// Admission limits the rate of new sessions and what a client may use. Each balancer counts for itself: with several in
// front of the same comets, each admits the full amount.
type Admission struct {
	HandshakeBurst      time.Duration
	HandshakeWait       time.Duration
	HandshakeRatePrefix int

	// RequestsPerIP admits twice as many at once after a pause. Excess polls, subscribes, handshakes and upgrades wait for
	// their turn. Other requests are refused; outside the Bayeux path they get 429 and Retry-After.
	RequestsPerIP int

	// At MaxConns, the balancer makes room by closing idle connections, the longest idle first, and then by refusing requests
	// that wait for a comet. If there are neither, it closes the new connection. 0 means half of the files that the process
	// may open, less 100, so that each client connection can have a connection to a comet.
	MaxConns      int
	MaxConnsPerIP int // a browser opens about six, and one per WebSocket
}

// Limits has sizes and timeouts of requests.
type Limits struct {
	Comet CometLimits

	// QueueTime must be below the time after which clients give up. For CometD's, that is 10 s beyond the timeout.
	QueueTime time.Duration

	// MaxBody exists because Bayeux bodies are kept in memory: they decide the route, and may have to be sent again.
	MaxBody int

	ReadTimeout  time.Duration // outside the Bayeux path, it also limits pauses within the body until the answer begins
	WriteTimeout time.Duration // also for the comet's side of a WebSocket
	IdleTimeout  time.Duration // must be well above the interval between two polls
	DialTimeout  time.Duration
	Redial       time.Duration // there is always at least one retry, but a refused dial is final

	// ConnectTimeout must be above the comets' timeout plus network delays. While a request's body and its answer are both
	// streamed, it expires only if both directions pause for that long.
	ConnectTimeout  time.Duration
	UpstreamTimeout time.Duration
	Hold            time.Duration

	// The balancer waits instead of advising clients to, since many ignore the interval or take it for seconds.
	RetryMin, RetryMax time.Duration

	MaxIdle     int
	MaxIdleTime time.Duration
}

// CometLimits limit this balancer's concurrent use of each comet. While a comet is at a limit, requests of its sessions
// queue and new sessions go to other comets, unless the address is the only key.
type CometLimits struct {
	MaxConns   int // idle connections are closed to make room
	MaxHeld    int
	MaxWaiting int // protects a comet that has become slow from overload
	MaxQueue   int // with 0, no request is queued
}

// TLS is for connections from clients. Its files are watched: new connections use their current content, and if a changed
// file is invalid, its former content stays in use.
type TLS struct {
	// Among CertFiles for the same name, a valid one comes before an expired one, and then an exact name before a wildcard.
	CertFiles, KeyFiles []string

	// With ClientCAFile, comets get the subject of a client's certificate in the header X-SSL-Client-S-DN, which clients then
	// cannot set themselves.
	ClientCAFile string
	ClientCert   ClientCert
	MinVersion   string

	// TicketKeysFile has one key per line, each 32 bytes in base64. The first encrypts new tickets, and all decrypt.
	TicketKeysFile   string
	HandshakeTimeout time.Duration
	RedirectPort     int // requests that a trusted proxy reports as https are served
	HSTS             time.Duration
}

// Any reports whether a certificate is configured.
func (t *TLS) Any() bool { return len(t.CertFiles)+len(t.KeyFiles) > 0 }

// ClientCert says whether clients must present a certificate. An invalid one is always rejected.
type ClientCert string

// The values of tls-client-cert.
const (
	ClientCertRequest ClientCert = "request"
	ClientCertRequire ClientCert = "require"
)

// CometTLS is for connections to comets with an https URL, which use TLS 1.2 or 1.3. Its files are watched, too.
type CometTLS struct {
	CAFile            string
	CertFile, KeyFile string
	ServerName        string
	Insecure          bool
}

// ProxyProtocol says whether client connections begin with a PROXY protocol header, version 1 or 2.
type ProxyProtocol string

const (
	// ProxyProtocolOff expects no header. A connection that begins with one is refused, since that
	// is not valid HTTP.
	ProxyProtocolOff ProxyProtocol = "off"
	// ProxyProtocolOptional accepts a header from [Balancer.TrustedProxies]. From anyone else it is
	// refused as invalid HTTP or TLS.
	ProxyProtocolOptional ProxyProtocol = "optional"
	// ProxyProtocolRequired closes all connections that do not come from [Balancer.TrustedProxies] or
	// do not begin with a header.
	ProxyProtocolRequired ProxyProtocol = "required"
)
