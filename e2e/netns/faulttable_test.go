//go:build e2e && full

package netns

import (
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/crowd/chaos"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// faultRow is one row of the fault table in testdata/bench/README.md, which also has the method.
type faultRow struct {
	name       string
	lasts      time.Duration // from the fault to the end of publishing
	servers    int           // how many the proxy gets; the last is the victim
	healthPage string        // what the proxy checks in place of the Bayeux endpoint
	kills      bool          // the victim's clients must lose their sessions; otherwise nobody should
	isOnTomcat bool
	isQuiet    bool // nothing is published during the fault, and no new user arrives
	cause      func(*faultRun)
}

var faultRows = []faultRow{
	{name: "pause", lasts: 8 * time.Second, servers: 3, cause: func(r *faultRun) {
		r.victim().Freeze()
		defer r.victim().Signal(syscall.SIGCONT)
		for range 80 { // a busy server's accept queue overflows, so that dials hang
			go func(addr string) {
				if conn, err := net.DialTimeout("tcp", addr, time.Second); err == nil {
					conn.Close()
				}
			}(r.victim().addr)
		}
		time.Sleep(3 * time.Second)
	}},
	{name: "network", lasts: 8 * time.Second, servers: 3, cause: func(r *faultRun) {
		r.iptables("-A INPUT -i eth0 -j DROP")
		time.Sleep(2500 * time.Millisecond)
		r.iptables("-F")
	}},
	{name: "checks", lasts: 10 * time.Second, servers: 3, healthPage: "/oort-configuration", cause: func(r *faultRun) {
		r.sicken("HEALTH_PAGE", r.servers...)
		time.Sleep(6 * time.Second)
		r.sicken("NONE", r.servers...)
	}},
	{name: "brief-errors", lasts: 9 * time.Second, servers: 3, isQuiet: true, cause: func(r *faultRun) {
		const visitors = 9 // enough for each server to get some
		jars := r.TempDir()
		r.visit(jars, visitors, `{"channel":"/meta/handshake","version":"1.0","supportedConnectionTypes":["long-polling"]}`)
		r.sicken("BAD_GATEWAY", r.victim())
		end := time.After(2 * time.Second)
		time.Sleep(1200 * time.Millisecond)
		r.visit(jars, visitors, `{"channel":"/chaos/visit","clientId":"visitor","data":1}`)
		<-end
		r.sicken("NONE", r.victim())
	}},
	{name: "handshakes-fail", lasts: 15 * time.Second, servers: 3, cause: func(r *faultRun) { r.sicken("LOGINS_THROW", r.victim()) }},
	{name: "handshakes-hang", lasts: 15 * time.Second, servers: 3, cause: func(r *faultRun) { r.sicken("LOGINS_HANG", r.victim()) }},
	{name: "stale-key", lasts: 15 * time.Second, servers: 2, cause: func(r *faultRun) { r.sicken("LOGINS_DENIED", r.victim()) }},
	{name: "kill", lasts: 4 * time.Second, servers: 3, kills: true, cause: func(r *faultRun) { r.victim().Kill() }},
	{name: "silent", lasts: 9 * time.Second, servers: 3, kills: true, cause: func(r *faultRun) {
		_, port, _ := net.SplitHostPort(r.victim().addr)
		r.iptables("-A INPUT -i eth0 -p tcp --sport " + port + " -j DROP")
		r.victim().Kill()
	}},
	{name: "undeployed", lasts: 9 * time.Second, servers: 3, kills: true, isOnTomcat: true, cause: func(r *faultRun) {
		r.Cleanup(r.victim().Kill)
		r.must(r.victim().Send("undeploy"))
	}},
	{name: "slow-logins", lasts: 20 * time.Second, servers: 3, kills: true, cause: func(r *faultRun) {
		r.sicken("LOGINS_SLOW", r.servers[:2]...)
		r.victim().Kill()
	}},
}

// TestFaultTable measures what each fault costs the clients of CometD servers behind Halley and behind HAProxy, for as
// many rounds as HALLEY_FAULTS says. Without that variable, it checks Halley alone, once.
func TestFaultTable(t *testing.T) {
	proxies, rounds := []string{"halley"}, 1
	if text := os.Getenv("HALLEY_FAULTS"); text != "" {
		var err error
		if rounds, err = strconv.Atoi(text); err != nil || rounds < 1 {
			t.Fatalf("HALLEY_FAULTS: %q is not a number of rounds", text)
		}
		proxies = append(proxies, "haproxy")
	}
	if os.Getenv("BALANCER") != "" {
		proxies = append(proxies, "other")
	}
	site := newFaultSite(t)
	results := map[[2]string][]*chaos.Report{}
	for round := range rounds {
		for _, row := range faultRows {
			for i := range proxies {
				proxy := proxies[(i+round)%len(proxies)]
				site.startServers()
				if row.isOnTomcat {
					site.startTomcats()
				}
				t.Run(fmt.Sprintf("%s/%s/%d", row.name, proxy, round+1), func(t *testing.T) {
					key, report := [2]string{row.name, proxy}, site.run(t, row, proxy)
					results[key] = append(results[key], report)
					if proxy == "halley" {
						row.check(t, report)
					}
				})
			}
		}
	}
	fmt.Println("| fault | proxy | cut off | back after, s | silence, s | not resumed | new clients | never in | had to retry | slowest in after, s |")
	for _, row := range faultRows {
		for _, proxy := range proxies {
			printFaultRow(row.name, proxy, results[[2]string{row.name, proxy}])
		}
	}
}

func (row faultRow) check(t *testing.T, r *chaos.Report) {
	t.Helper()
	sessionsLost := r.Total.Hit - r.Total.Resumed
	if (sessionsLost > 0) != row.kills || sessionsLost > r.Clients/2 || r.Stalled > 0 {
		t.Errorf("%d of %d clients lost their session and %d did not resume, want only those of a dead server to move: %v",
			sessionsLost, r.Clients, r.Stalled, r.Troubles)
	}
}

// printFaultRow prints medians, with the range of the rounds.
func printFaultRow(fault, proxy string, rounds []*chaos.Report) {
	if len(rounds) == 0 {
		return // left out by -run
	}
	var columns [8][]float64
	for _, r := range rounds {
		o, arrivals := r.Total, r.Faults[0].Arrivals
		for i, value := range [...]float64{
			float64(o.Hit), o.Back.Max / 1000, o.Silence.Max / 1000, float64(r.Stalled),
			float64(arrivals.Count), float64(arrivals.Failed), float64(arrivals.Retried), arrivals.Wait.Max / 1000,
		} {
			columns[i] = append(columns[i], value)
		}
	}
	fmt.Printf("| %s | %s |", fault, proxy)
	for _, values := range columns {
		fmt.Printf(" %.2g (%.2g to %.2g) |", testenv.Median(values), slices.Min(values), slices.Max(values))
	}
	fmt.Println()
}
