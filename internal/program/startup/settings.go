// Package startup has what both programs have in common: shared settings, the addresses that they bind
// and announce, and the membership in the cluster.
//
// It starts nothing and has no locks.
package startup

import (
	"errors"
	"fmt"
	"net"
	"runtime"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/net/hostaddr"
	"github.com/halleycomet/halley/internal/net/perimeter"
	"github.com/halleycomet/halley/internal/program/cli"
)

// Settings are the settings that both programs have.
type Settings struct {
	Source *cli.Settings

	Name      string
	Listen    string // may be empty only if TLSListen is set
	TLSListen string // empty: none
	Admin     string // empty: none
	Gossip    string // empty: no gossip
	Advertise string
	PortFile  string
	LogLevel  *cli.LogLevel
	LogFormat *cli.LogFormat

	AdminToken   string
	MetricsToken string // empty: none

	// Cluster holds the configured membership settings; Member completes it.
	Cluster cluster.Config
}

// Usage has the parts of the help that differ between the programs. A program without a text for
// TLSListen does not have that setting.
type Usage struct{ Listen, TLSListen, Name, Admin string }

// Declare binds the listeners and the name. listen and name are the defaults of --listen and --name. The other shared
// settings have functions of their own, so that each program can declare them under its own topics.
func Declare(s *cli.Settings, listen, name string, usage Usage) *Settings {
	set := &Settings{Source: s, Cluster: cluster.DefaultConfig(), Listen: listen, Name: name}
	set.Cluster.Version = cli.Version()
	s.String(&set.Listen, "listen", "ADDR", "Address for "+usage.Listen+", HOST:PORT. Port 0 picks a free one, and host 0.0.0.0 means all interfaces. To use this node's address without writing it out, give a network (10.1.0.0/16:8080), an interface (eth1:8080) or no host (:8080). The last form prefers private and IPv4 addresses, and fails if several fit. The settings for other addresses accept the same forms.").Example(listen)
	if usage.TLSListen != "" {
		s.String(&set.TLSListen, "tls-listen", "ADDR", usage.TLSListen)
	}
	set.DeclareAdmin(usage.Admin)
	s.String(&set.Name, "name", "NAME", usage.Name+" Defaults to the host name.").HideDefault("node-1")
	return set
}

// DeclareOutput binds the port file and the log.
func (s *Settings) DeclareOutput() {
	s.Source.String(&s.PortFile, "port-file", "FILE", "Write the bound addresses to this file, one SETTING=ADDR per line, such as listen=127.0.0.1:8080.").Created()
	s.LogLevel, s.LogFormat = s.Source.Log(), s.Source.LogFormat()
}

// DeclareGossip binds the membership in the cluster.
func (s *Settings) DeclareGossip() {
	s.Source.String(&s.Gossip, "gossip", "ADDR", "Address for gossip, the protocol by which balancers and comets find each other. It "+
		"uses TCP and UDP. Empty disables gossip.")
	s.Source.String(&s.Advertise, "gossip-advertise", "ADDR", "Gossip address that other nodes should use. Defaults to --gossip. If that listens on all interfaces, this node's own address is used as the host.")
	s.Source.List(&s.Cluster.Join, "join", "ADDR", "Gossip addresses of other nodes. It is enough if one of them is running. Names are resolved again on each attempt.")
	s.Source.Keys(&s.Cluster.Keys, "cluster-key", "Keys that encrypt gossip, in base64, 16, 24 or 32 bytes each. The first key is used to encrypt; any of them may decrypt.")
}

// DeclareAdmin binds the settings of an admin listener with these routes. [Declare] includes them.
func (s *Settings) DeclareAdmin(routes string) {
	s.Source.String(&s.Admin, "admin", "ADDR", "Address of the admin listener, with "+routes+". Empty disables it.")
	s.Source.Secret(&s.AdminToken, "admin-token", "Bearer token that the admin listener requires.")
	s.Source.Secret(&s.MetricsToken, "metrics-token", "Bearer token that can read /metrics and nothing else. HALLEY_ADMIN_TOKEN must also be set.")
}

// PathUsage is the help of --path.
const PathUsage = "URL path of the Bayeux endpoint. Requests for paths below it also count as Bayeux requests."

// DeclareOrigins binds the settings for web pages of other origins.
func DeclareOrigins(s *cli.Settings, allowed, headers *[]string) (origins, corsHeaders cli.Declared[[]string]) {
	origins = s.List(allowed, "origins", "ORIGIN", "Web origins to allow, such as https://a.example or https://*.a.example. The value * "+
		"allows any origin, file:// allows apps that load their pages from files, and null allows all pages without an origin. "+
		"If empty, only pages from the same host are allowed. Halley's comets refuse other origins. The balancer uses the list "+
		"for the CORS headers of its own responses, and to refuse JSONP from other origins. Use the same list for balancers and "+
		"comets.")
	corsHeaders = s.List(headers, "cors-headers", "HEADER", "Request headers that pages of other origins may send in addition to those of Bayeux clients, such as traceparent,baggage; * allows any. Use the same list for balancers and comets.")
	return origins, corsHeaders
}

// DeclareTimeouts binds the timeouts of clients' connections.
func DeclareTimeouts(s *cli.Settings, readTimeout, writeTimeout, idleTimeout *time.Duration) (read, write, idle cli.Declared[time.Duration]) {
	read = s.Duration(readTimeout, "read-timeout", "How long it may take to receive the header of a request and, under --path, its body.")
	write = s.Duration(writeTimeout, "write-timeout", "Close the connection of a client that has stopped reading for this long.")
	idle = s.Duration(idleTimeout, "idle-timeout", "Close a client connection that has been idle between requests for this long.")
	return read, write, idle
}

// DeclareCookie binds the browser cookie, as a topic of its own, and returns the names of its settings.
func DeclareCookie(s *cli.Settings, c *bayeux.Cookie) []string {
	s.Topic("The browser cookie", "")
	first := len(s.Names())
	s.String(&c.Name, "browser-cookie-name", "NAME", "Name of the browser cookie, which identifies a browser and keeps it on its server.")
	s.String(&c.Domain, "browser-cookie-domain", "DOMAIN", "Domain of the cookie. If empty, the cookie is sent only to the host that set it.")
	s.String(&c.Path, "browser-cookie-path", "PATH", "Path of the cookie. Browsers send it with requests below this path.")
	s.Seconds(&c.MaxAge, "browser-cookie-max-age", "How long browsers keep the cookie. With a negative value, they keep it "+
		"until they are closed.")
	s.Bool(&c.Secure, "browser-cookie-secure", "Send the cookie over TLS only (Secure).")
	s.Bool(&c.HTTPOnly, "browser-cookie-http-only", "Hide the cookie from scripts (HttpOnly).")
	s.String(&c.SameSite, "browser-cookie-same-site", "Lax|Strict|None",
		"SameSite attribute of the cookie. By default it is omitted, but a page on another site gets the cookie over HTTPS as None, Secure and Partitioned.")
	s.Bool(&c.Partitioned, "browser-cookie-partitioned", "Keep a separate cookie for each site that embeds the page (Partitioned).")
	return s.Names()[first:]
}

// Gossips reports whether this node takes part in gossip.
func (s *Settings) Gossips() bool { return s.Gossip != "" }

// CheckListeners reports what is wrong with the addresses and the admin listener's tokens.
func (s *Settings) CheckListeners(r *cli.Report) {
	for _, a := range []struct{ setting, addr string }{
		{"listen", s.Listen}, {"tls-listen", s.TLSListen}, {"admin", s.Admin}, {"gossip", s.Gossip}, {"gossip-advertise", s.Advertise},
	} {
		if a.addr != "" || (a.setting == "listen" && s.TLSListen == "") {
			r.Addr(a.setting, a.addr)
			r.Add(a.setting, hostaddr.CheckFormat(a.addr))
		}
	}
	for _, clash := range findAddrClashes(s.Listen, s.TLSListen, s.Admin, s.Gossip) {
		r.Add(clash.setting, fmt.Errorf("%s is already the address of %s", clash.addr, clash.other))
	}
	if s.Admin != "" && !perimeter.IsLoopback(s.Admin) && s.AdminToken == "" {
		r.MissingSecret("HALLEY_ADMIN_TOKEN", s.ExposedAddrs("admin"))
	}
	if s.Admin != "" && s.MetricsToken != "" && (s.AdminToken == "" || s.AdminToken == s.MetricsToken) {
		r.Add("metrics-token", errors.New("restricts nothing unless HALLEY_ADMIN_TOKEN is set to another token"))
	}
}

// Check reports what is wrong with these settings for a node with this role and URL. It binds
// nothing and looks up no names.
func (s *Settings) Check(r *cli.Report, role cluster.Role, url string) {
	s.CheckListeners(r)
	if s.Gossips() {
		cfg := s.clusterConfig(role, "check", url)
		// Use valid placeholders for the addresses that Member resolves later.
		for _, addr := range []*string{&cfg.Bind, &cfg.Advertise} {
			if _, port, err := net.SplitHostPort(*addr); err == nil && hostaddr.IsIncomplete(*addr) {
				*addr = "127.0.0.1:" + port
			}
		}
		if cfg.Advertise == "" && perimeter.Unspecified(cfg.Bind) {
			cfg.Advertise = "127.0.0.1:0"
		}
		r.All(cfg.Validate(), map[string]string{
			"Bind": "gossip", "Advertise": "gossip-advertise", "Join": "join", "Name": "name", "URL": "url", "Keys": "cluster-key",
		})
		return
	}
	for _, unused := range []struct {
		setting string
		given   bool
	}{{"join", len(s.Cluster.Join) > 0}, {"gossip-advertise", s.Advertise != ""}} {
		if unused.given {
			r.Add(unused.setting, errors.New("has no effect without --gossip"))
		}
	}
}

// clash is an address that another setting already uses.
type clash struct{ setting, addr, other string }

// findAddrClashes finds settings with the same address. Gossip binds TCP, too. Names are compared as text,
// without looking them up.
func findAddrClashes(listen, tlsListen, admin, gossip string) (found []clash) {
	var taken []clash
	for _, a := range []clash{{setting: "listen", addr: listen}, {setting: "tls-listen", addr: tlsListen}, {setting: "admin", addr: admin}, {setting: "gossip", addr: gossip}} {
		for _, b := range taken {
			if sameAddr(a.addr, b.addr) {
				a.other = b.setting
				found = append(found, a)
				break
			}
		}
		taken = append(taken, a)
	}
	return found
}

func sameAddr(a, b string) bool {
	hostA, portA, errA := net.SplitHostPort(a)
	hostB, portB, errB := net.SplitHostPort(b)
	if errA != nil || errB != nil || portA != portB || portA == "0" {
		return false
	}
	// Without a host it is one address, not every interface.
	every := (hostA != "" && perimeter.Unspecified(a)) || (hostB != "" && perimeter.Unspecified(b))
	return every || strings.EqualFold(hostA, hostB)
}

// ExposedAddrs lists those of the address settings that other machines can reach, each with its source.
func (s *Settings) ExposedAddrs(settings ...string) []string {
	addrs := map[string]string{"listen": s.Listen, "admin": s.Admin, "gossip": s.Gossip, "gossip-advertise": s.Advertise}
	var open []string
	for _, setting := range settings {
		if addr := addrs[setting]; addr != "" && !perimeter.IsLoopback(addr) {
			open = append(open, s.Source.Source(setting)+" "+addr)
		}
	}
	return open
}

// CheckKey reports a missing gossip key if any addresses are open.
func (s *Settings) CheckKey(r *cli.Report, open []string) {
	if s.Gossips() && len(open) > 0 && len(s.Cluster.Keys) == 0 {
		r.MissingSecret("HALLEY_CLUSTER_KEY", open)
	}
}

func (s *Settings) clusterConfig(role cluster.Role, tag, url string) cluster.Config {
	cfg := s.Cluster
	cfg.Name, cfg.Tag, cfg.Role, cfg.URL = s.Name, tag, role, url
	cfg.Bind, cfg.Advertise = s.Gossip, s.Advertise
	return cfg
}

// Member returns this node's membership in the cluster, or nil without gossip.
func (s *Settings) Member(role cluster.Role, tag, url string, log *zap.Logger) (*cluster.Cluster, error) {
	if !s.Gossips() {
		return nil, nil
	}
	cfg := s.clusterConfig(role, tag, url)
	cfg.Log = log
	if err := s.ResolveGossip(&cfg); err != nil {
		return nil, err
	}
	return cluster.New(cfg)
}

// ResolveGossip sets Bind and Advertise of cfg, with this node's address where the settings leave it open.
func (s *Settings) ResolveGossip(cfg *cluster.Config) (err error) {
	cfg.Bind, err = hostaddr.Resolve(s.Gossip)
	if err != nil {
		return fmt.Errorf("gossip: %w", err)
	}
	told := s.Advertise
	if told == "" && perimeter.Unspecified(cfg.Bind) {
		told = cfg.Bind
	}
	if told != "" {
		cfg.Advertise, err = hostaddr.ResolveReachable(told)
		if err != nil {
			return fmt.Errorf("gossip-advertise: %w", err)
		}
	}
	return nil
}

// GossipAddrWatcher returns the addresses that this node finds for its gossip.
func (s *Settings) GossipAddrWatcher() (found hostaddr.Watcher) {
	if !s.Gossips() {
		return found
	}
	found.AddBound(s.Gossip)
	if s.Advertise != "" {
		found.AddAdvertised(s.Advertise)
	} else {
		found.AddAdvertised(s.Gossip)
	}
	return found
}

// LintPath is for [cli.Report.Lint]. It finds a path that is written like a servlet's mapping.
func LintPath(path string) error {
	if strings.Contains(path, "*") {
		return fmt.Errorf("%q is taken literally; a path like /cometd already covers all below it", path)
	}
	return nil
}

// Log returns the log of a program, and writes a first line that identifies the build, and the warnings about its settings.
func (s *Settings) Log(call cli.Call, program string) (*zap.Logger, zap.AtomicLevel) {
	log, level := cli.NewLoggerAt(call.Stderr, *s.LogLevel, *s.LogFormat)
	log.Info("starting", zap.String("program", program), zap.String("version", cli.Version()), zap.String("goversion", runtime.Version()))
	call.LogWarnings(log)
	return log, level
}
