package balancer

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/balancer/internal/limit"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// startWithPorts starts a balancer that believes it has 20 ports for each comet.
func startWithPorts(t *testing.T, comets ...*fakeComet) *testBalancer {
	t.Helper()
	b, err := New(quickConfig(), gossipOf(comets...))
	if err != nil {
		t.Fatal(err)
	}
	b.countPorts = func() int { return 20 }
	r := startBalancer(t, b)
	r.until("ready", b.Ready)
	r.syncLoops()
	return r
}

// occupy takes the permits of n WebSockets.
func (r *testBalancer) occupy(c *fakeComet, n int) (release func()) {
	r.t.Helper()
	var taken []limit.Permit
	for range n {
		p, ok := resourcesOf(r.comet(c)).permits.TryAcquire(limit.ForTunnel)
		if !ok {
			r.t.Fatalf("only %d of %d permits", len(taken), n)
		}
		taken = append(taken, p)
	}
	release = sync.OnceFunc(func() {
		for _, p := range taken {
			p.Release()
		}
	})
	r.t.Cleanup(release)
	return release
}

func TestShortageKeepsPortsForSessions(t *testing.T) {
	t.Parallel()
	a := newFakeComet(t, "a", answerOK)
	b := startWithPorts(t, a)
	permits := resourcesOf(b.comet(a)).permits
	release := b.occupy(a, 18)
	if got := b.post(handshakeBody); !strings.Contains(got.body, "503::no_comet") || b.scrape("shortages_total", "resource=ports") == 0 {
		t.Errorf("a handshake at 90 %%: %s", got.body)
	}
	b.untilState(a, lifecycle.Full)
	b.occupy(a, 1)
	polled := make(chan *httpResult, 1)
	go func() { polled <- b.post(connectBody("1", a.clientID())) }()
	b.until("a poll queues at 95 %", func() bool { return permits.Queued(limit.ForPoll) == 1 })
	if got := b.post(publishBody("2", a.clientID())); got.one(t).failed() {
		t.Errorf("a publish: %s", got.body)
	}
	release()
	if got := <-polled; got.one(t).failed() {
		t.Errorf("the poll: %s", got.body)
	}
	b.untilState(a, lifecycle.Healthy)
}

func TestShortageKeepsFilesForSessions(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a, other := newFakeComet(t, "a", answerOK), newFakeComet(t, "b", answerOK)
		made, err := New(quickConfig(), gossipOf(a, other))
		if err != nil {
			t.Fatal(err)
		}
		made.connLimiter.defaultMax = 20
		b := startBalancer(t, made)
		b.until("ready", b.Ready)
		b.occupy(a, 9)
		release := b.occupy(other, 9)
		if got := b.post(handshakeBody); !strings.Contains(got.body, "503::no_comet") || b.scrape("shortages_total", "resource=files") == 0 {
			t.Errorf("a handshake: %s", got.body)
		}
		if got := b.post(publishBody("1", a.clientID())); got.one(t).failed() {
			t.Errorf("a publish: %s", got.body)
		}
		release()
		b.until("a handshake succeeds", func() bool { return !b.post(handshakeBody).one(t).failed() })
	})
}

// A WebSocket goes to another comet in spite of its cookie, and from there to its session if it has one.
func TestShortageDivertsWebSockets(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	a, other := newBayeuxComet(t, "a"), newBayeuxComet(t, "b")
	b := startWithPorts(t, a, other)
	b.occupy(a, 18)
	cookie := "Cookie: BAYEUX_BROWSER=" + sticky.NewCookie(b.comet(a).NameTag)
	got := askSocket(t, b.dial("/cometd", cookie), "1", "/meta/handshake", "")
	if tag, _ := sticky.ClientIDTag(got.ClientID); tag != other.tag {
		t.Errorf("a new session: %+v", got)
	}
	if got := askSocket(t, b.dial("/cometd", cookie), "2", "/a", a.clientID()); !got.Successful {
		t.Errorf("an existing session: %+v", got)
	}
}

// inOwnNetwork runs a test in a process with a new network namespace. There, setKernel changes a setting below net.
func inOwnNetwork(t *testing.T, test func(setKernel func(name, value string))) {
	t.Helper()
	const marker = "TEST_IN_OWN_NETWORK"
	if os.Getenv(marker) != t.Name() {
		t.Parallel()
		testenv.Need(t, "netns")
		cmd := exec.CommandContext(t.Context(), "/proc/self/exe", "-test.timeout=5m", "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), marker+"="+t.Name())
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
		return
	}
	if out, err := exec.CommandContext(t.Context(), "ip", "link", "set", "lo", "up").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	test(func(name, value string) {
		if err := os.WriteFile("/proc/sys/net/"+name, []byte(value), 0); err != nil {
			t.Fatal(err)
		}
	})
}

// Another program takes all ports. The comet stays alive, and a publish waits until a source address is added.
func TestShortageOfRealPorts(t *testing.T) {
	testenv.NeedRealTime(t)
	inOwnNetwork(t, func(setKernel func(name, value string)) {
		a := newFakeComet(t, "a", answerOK)
		const few, many = "2000 2019", "32768 60999"
		setKernel("ipv4/tcp_max_tw_buckets", "0")
		setKernel("ipv4/ip_local_port_range", few)
		for range 20 { // before there are health checks that compete for them
			testenv.Dial(t, a.addr)
		}
		setKernel("ipv4/ip_local_port_range", many)
		cfg := quickConfig()
		b := runBalancer(t, cfg, gossipOf(a))
		client := b.connection()
		client.SetDeadline(time.Now().Add(time.Minute))
		b.until("the client is connected", func() bool { return b.connLimiter.len() > 0 }) // a relay to TLS needs a port, too
		setKernel("ipv4/ip_local_port_range", few)
		b.until("checks are skipped", func() bool { return b.scrape("checks_total", "result=skipped") > float64(cfg.Fall) })
		io.WriteString(client, rawRequest(publishBody("1", a.clientID())))
		b.until("it dials again", func() bool { return b.scrape("reroutes_total", "reason=shortage") > 1 })
		if state := b.comet(a).State(); !state.Lives() || state == lifecycle.Suspect || b.scrape("faults_total") > 0 {
			t.Errorf("the comet is %v, with %v faults", state, b.scrape("faults_total"))
		}
		cfg.CometSources = []string{"127.0.0.1", "127.0.0.2"}
		if _, _, err := b.Reload(cfg); err != nil {
			t.Fatal(err)
		}
		if _, got := httpAnswer(t, bufio.NewReader(client)); !strings.Contains(got, `"successful":true`) || a.requests() != 1 {
			t.Errorf("the publish arrived %d times: %s", a.requests(), got)
		}
		b.untilState(a, lifecycle.Healthy)
		passed := b.scrape("checks_total", "result=ok")
		b.until("a check has begun since", func() bool { return b.scrape("checks_total", "result=ok") > passed+1 })
		b.occupy(a, 38) // 95 % of twice the range

		cfg.CometSources = []string{"192.0.2.1"}
		if _, _, err := b.Reload(cfg); err == nil || !strings.Contains(err.Error(), "cannot use 192.0.2.1") {
			t.Errorf("another machine's address: %v", err)
		}
	})
}

// Without IPv6, the kernel gives the same error as without ports.
func TestShortageIsNotAnUnusableAddress(t *testing.T) {
	inOwnNetwork(t, func(setKernel func(name, value string)) {
		if _, err := os.Stat("/proc/sys/net/ipv6"); err == nil {
			setKernel("ipv6/conf/lo/disable_ipv6", "1")
		}
		cfg := quickConfig()
		cfg.Comets = []string{"http://[::1]:8081"}
		b := runBalancer(t, cfg, nil)
		if state := b.fleet.Snapshot().Comets[0].State(); state != lifecycle.Suspect || b.scrape("shortages_total") > 0 {
			t.Errorf("the comet is %v", state)
		}
	})
}

func TestCometSources(t *testing.T) {
	t.Parallel()
	for _, fast := range []bool{true, false} {
		var from atomic.Value
		a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
			host, _, _ := net.SplitHostPort(r.RemoteAddr)
			from.Store(host)
			w.Header().Set("Connection", "close")
			answerOK(w, r)
		})
		cfg := quickConfig()
		cfg.CheckInterval, cfg.CometSources = time.Hour, []string{"127.0.0.2", "127.0.0.3"}
		b := startWithFastPathIf(t, fast, cfg, a)
		seen := map[any]int{}
		for range 6 {
			b.post(publishBody("1", "x"))
			seen[from.Load()]++
		}
		if len(seen) != 2 || seen["127.0.0.2"] == 0 || seen["127.0.0.3"] == 0 {
			t.Errorf("fast path %v: from %v", fast, seen)
		}
	}
	for _, list := range []string{"localhost", "0.0.0.0", "10.0.0.0/24", "10.0.0.1:80", "10.0.0.1,::ffff:10.0.0.1"} {
		cfg := DefaultConfig()
		cfg.CometSources = strings.Split(list, ",")
		if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), "comet-sources") {
			t.Errorf("%s: %v", list, err)
		}
	}
}
