//go:build e2e && full

package netns

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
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
		var others []string
		for _, other := range s.servers {
			others = append(others, other.URL)
		}
		j := peer.StartJava(t, "cometd", "secret", []string{"/chaos/**"}, others, "--listen", s.network.subnet+".254:0", "--timeout", "30000")
		for _, other := range s.servers {
			j.Joined(proc.Patience, other.URL)
			other.Joined(proc.Patience, j.URL)
		}
		s.start(t, nil, proc.Program(t, "comet"), "chaos", j.URL, "--clients", "20", "--duration", "1s", "--settle", "200ms").Wait(time.Minute)
		s.servers = append(s.servers, cometdServer{j, strings.TrimSuffix(strings.TrimPrefix(j.URL, "http://"), "/cometd")})
	}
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
}

func (s *faultSite) run(t *testing.T, row faultRow, proxy string) *chaos.Report {
	t.Helper()
	const leadTime, marker = 3 * time.Second, "true # the test causes the fault"
	r := &faultRun{T: t, site: s, servers: s.servers[:row.servers]}
	defer r.sicken("NONE", r.servers...)
	defer r.iptables("-F")
	defer s.start(t, nil, r.proxyCommand(proxy, row.healthPage)...).Kill()
	comet, url := proc.Program(t, "comet"), "http://"+proxyAddr+"/cometd"
	proc.Until(t, proc.Patience, "the proxy serves", func() error { return ip("netns exec " + s.namespace + " " + comet + " health " + url) })
	var out strings.Builder
	tool := s.start(t, func(line string) { out.WriteString(line) }, comet, "chaos", url, "--json", "--clients", "60", "--rate", "50",
		"--transport", "mixed", "--settle", "500ms", "--grace", "12s", "--duration", (leadTime + row.lasts).String(), "--at", leadTime.String(), marker)
	testenv.Until(t, time.Minute, "the fault is due", func() bool { return strings.Contains(tool.Log(), marker) })
	row.cause(r)
	var report chaos.Report
	if status := tool.Wait(2 * time.Minute); status != 0 || json.Unmarshal([]byte(out.String()), &report) != nil {
		t.Fatalf("comet chaos ended with status %d: %s", status, &out)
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
		command := []string{program, "--listen", proxyAddr, "--comets", "http://" + strings.Join(addrs, ",http://")}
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
		"Listen": proxyAddr, "Backends": addrs, "HealthPage": healthPage, "Fall": cmp.Or(os.Getenv("HAPROXY_FALL"), "3"),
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

// sicken gives the running servers a kind of Sickness.java.
func (r *faultRun) sicken(kind string, servers ...cometdServer) {
	for _, s := range servers {
		if !s.Ended() {
			r.must(s.Send("sick " + kind))
		}
	}
}
