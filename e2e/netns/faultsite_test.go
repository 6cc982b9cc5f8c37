//go:build e2e && full

package netns

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"text/template"
	"time"

	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/crowd/chaos"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// faultSite is three CometD servers on this machine, and a network namespace for a proxy and its clients.
type faultSite struct {
	network   *network
	namespace string
	servers   []cometdServer
	tomcats   []cometdServer // Only the rows that ask for them get these.
}

type cometdServer struct {
	*peer.Java
	addr string
}

const proxyAddr = "127.0.0.1:8080" // within the namespace

func newFaultSite(t *testing.T) *faultSite {
	t.Helper()
	s := &faultSite{network: newNetwork(t)}
	s.namespace, _ = s.network.node()
	return s
}

// startServers starts and warms up the servers that are missing.
func (s *faultSite) startServers() {
	t := s.network.t
	s.servers = slices.DeleteFunc(s.servers, cometdServer.Ended)
	for len(s.servers) < 3 {
		j := peer.StartJava(t, "cometd", "secret", []string{"/chaos/**"}, urlsOf(s.servers), "--listen", s.network.subnet+".254:0", "--timeout", "30000")
		s.servers = s.enlist(s.servers, cometdServer{j, strings.TrimSuffix(strings.TrimPrefix(j.URL, "http://"), "/cometd")})
	}
}

// startTomcats does the same for the web application on Tomcat.
func (s *faultSite) startTomcats() {
	t := s.network.t
	s.tomcats = slices.DeleteFunc(s.tomcats, cometdServer.Ended)
	for len(s.tomcats) < 3 {
		_, port, _ := net.SplitHostPort(testenv.Addr(t))
		o := peer.WebappOptions{Generation: "4.0", Name: "tomcat-" + port, Listen: s.network.subnet + ".254:" + port, Secret: "secret", Channels: "/chaos/**"}
		o.Cloud = urlsOf(s.tomcats)
		s.tomcats = s.enlist(s.tomcats, cometdServer{peer.StartWebapp(t, o).Java, o.Listen})
	}
}

func urlsOf(servers []cometdServer) (urls []string) {
	for _, s := range servers {
		urls = append(urls, s.URL)
	}
	return urls
}

// enlist adds a server to the others when it has joined them and is warm.
func (s *faultSite) enlist(others []cometdServer, added cometdServer) []cometdServer {
	t := s.network.t
	for _, other := range others {
		added.Joined(proc.Patience, other.URL)
		other.Joined(proc.Patience, added.URL)
	}
	s.start(t, nil, proc.Program(t, "comet"), "chaos", added.URL, "--clients", "20", "--duration", "1s", "--settle", "200ms").Wait(time.Minute)
	return append(others, added)
}

// start runs a program in the namespace.
func (s *faultSite) start(t *testing.T, onLine func(string), command ...string) *proc.Process {
	t.Helper()
	return proc.Start(t, proc.Spec{Name: filepath.Base(command[0]), Path: "ip", OnLine: onLine, Args: append([]string{"netns", "exec", s.namespace}, command...)})
}

// faultRun is one fault behind one proxy.
type faultRun struct {
	*testing.T
	site    *faultSite
	servers []cometdServer
	path    string
}

func (s *faultSite) run(t *testing.T, row faultRow, proxy string) *chaos.Report {
	t.Helper()
	const marker = "the test causes the fault"
	r := &faultRun{T: t, site: s, servers: s.servers[:row.servers], path: "/cometd"}
	defer r.sicken("NONE", s.servers...)
	if row.isOnTomcat {
		r.servers = s.tomcats
		r.path = peer.WebappPath
	}
	defer r.iptables("-F")
	defer s.start(t, nil, r.proxyCommand(proxy, row.healthPage)...).Kill()
	comet, url := proc.Program(t, "comet"), "http://"+proxyAddr+r.path
	proc.Until(t, proc.Patience, "the proxy serves", func() error { return ip("netns exec " + s.namespace + " " + comet + " health " + url) })
	var out strings.Builder
	tool := s.start(t, func(line string) { out.WriteString(line) }, proc.Program(t, "faultcrowd"),
		"-lasts", row.lasts.String(), "-quiet="+strconv.FormatBool(row.isQuiet), "-marker", marker, url)
	testenv.Until(t, time.Minute, "the fault is due", func() bool { return strings.Contains(tool.Log(), marker) })
	row.cause(r)
	var report chaos.Report
	if status := tool.Wait(2 * time.Minute); status != 0 || json.Unmarshal([]byte(out.String()), &report) != nil {
		t.Fatalf("the clients ended with status %d: %s", status, &out)
	}
	if report.Connected != report.Clients || report.Before.Hit > 0 {
		t.Fatalf("before the fault, %d of %d clients connected and %d were cut off", report.Connected, report.Clients, report.Before.Hit)
	}
	t.Logf("clients: %v; new clients: %v %s", report.Troubles, report.ArrivalTroubles, report.Tool.Bottleneck)
	return &report
}

func (r *faultRun) proxyCommand(proxy, healthPage string) []string {
	var addrs []string
	for _, s := range r.servers {
		addrs = append(addrs, s.addr)
	}
	if proxy != "haproxy" {
		program := proc.Program(r, "balancer")
		if proxy == "other" {
			program = os.Getenv("BALANCER")
		}
		command := []string{program, "--listen", proxyAddr, "--path", r.path, "--comets", "http://" + strings.Join(addrs, ",http://")}
		if healthPage != "" {
			command = append(command, "--check", "http", "--check-path", healthPage)
		}
		return command
	}
	haproxy, err := testenv.System("haproxy")
	r.must(err)
	file, err := os.Create(filepath.Join(r.TempDir(), "haproxy.cfg"))
	r.must(err)
	defer file.Close()
	r.must(template.Must(template.ParseFiles("../../testdata/bench/failover/haproxy-tuned.cfg")).Execute(file, map[string]any{
		"Listen": proxyAddr, "Path": r.path, "Backends": addrs, "HealthPage": healthPage, "Fall": cmp.Or(os.Getenv("HAPROXY_FALL"), "3"),
	}))
	return []string{haproxy, "-db", "-f", file.Name()}
}

func (r *faultRun) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *faultRun) victim() cometdServer { return r.servers[len(r.servers)-1] }

// iptables changes the packet filter of the proxy's namespace.
func (r *faultRun) iptables(args string) {
	r.must(ip(fmt.Sprintf("netns exec %s iptables %s", r.site.namespace, args)))
}

// visit sends a message for each of the numbered visitors, with the cookies that they have in a directory. The response does not matter.
func (r *faultRun) visit(jars string, visitors int, message string) {
	for n := range visitors {
		jar := filepath.Join(jars, strconv.Itoa(n))
		r.site.start(r.T, nil, "curl", "-s", "-b", jar, "-c", jar, "-H", "Content-Type: application/json", "-d", "["+message+"]",
			"http://"+proxyAddr+r.path).Wait(proc.Patience)
	}
}

// sicken gives the running servers a kind of Sickness.java.
func (r *faultRun) sicken(kind string, servers ...cometdServer) {
	for _, s := range servers {
		if !s.Ended() {
			r.must(s.Send("sick " + kind))
		}
	}
}
