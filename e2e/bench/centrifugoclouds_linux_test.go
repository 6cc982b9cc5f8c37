//go:build e2e

package bench

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/rig"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const (
	centrifugoVersion = "6.9.1"
	cloudSecret       = "the-secret-of-both-clouds-in-this-benchmark"
)

// syncedRedis makes Redis promise what Halley's store does.
var syncedRedis = []string{"--appendonly", "yes", "--appendfsync", "always", "--save", ""}

// storeSetup says how a store differs from one node on the machine's own disk.
type storeSetup struct {
	replicated bool // Halley's has three nodes. Redis stays alone: it confirms a write before a replica has it
	syncDelay  time.Duration
}

// testbed is two nodes and their store.
type testbed struct {
	t *testing.T
	dialect
	addrs  [2]string
	nodes  []*proc.Process
	stores []*proc.Process
	tally  tally
}

func (c *testbed) startProcess(name string, env []string, command ...string) *proc.Process {
	return proc.Start(c.t, proc.Spec{Name: name, Path: command[0], Args: command[1:], Env: env, Dir: c.t.TempDir()})
}

// startStore returns when a process of the store listens.
func (c *testbed) startStore(addr string, syncDelay time.Duration, env []string, command ...string) {
	if syncDelay > 0 {
		testenv.Need(c.t, "strace")
		// With its filter in the kernel, strace stops the process for no other call.
		command = append([]string{
			"strace", "-D", "-f", "--seccomp-bpf", "-o", os.DevNull, "-e", "trace=fsync,fdatasync",
			"-e", fmt.Sprint("inject=fsync,fdatasync:delay_enter=", syncDelay.Microseconds()),
		}, command...)
	}
	c.stores = append(c.stores, c.startProcess("store", env, command...))
	proc.Until(c.t, proc.Patience, "the store listens", func() error {
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

func (c *testbed) writeFile(name, text string) string {
	path := filepath.Join(c.t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		c.t.Fatal(err)
	}
	return path
}

func (c *testbed) awaitNode(node int) {
	proc.Until(c.t, proc.Patience, "a node keeps a message", func() error {
		caller, err := c.dialAPI(node)
		if err != nil {
			return err
		}
		return caller.publish(c.sharedChannel(durableKind, 1))
	})
}

// measureUsage adds up the nodes and the store.
func (c *testbed) measureUsage() rig.Usage { return c.sumUsage(slices.Concat(c.nodes, c.stores)) }

func (c *testbed) sumUsage(processes []*proc.Process) (sum rig.Usage) {
	for _, p := range processes {
		u, err := rig.UsageOf(p.PID())
		if err != nil {
			c.t.Fatal(err)
		}
		sum.CPU, sum.Anonymous = sum.CPU+u.CPU, sum.Anonymous+u.Anonymous
	}
	return sum
}

const halleyRules = `rules:
  - {channel: "/durable/own/{sub}", allow: [subscribe]}
  - {channel: "/durable/all/*", allow: [subscribe, publish], who: authenticated}
  - {channel: "/plain/all/*", allow: [subscribe, publish], who: authenticated}
  - {channel: "/room/all/*", allow: [subscribe], who: authenticated}
`

// startHalleyStore returns the store's URLs.
func (c *testbed) startHalleyStore(program string, env []string, setup storeSetup) string {
	names := []string{"a"}
	var nodes, urls []string
	if setup.replicated {
		names = []string{"a", "b", "c"}
		for _, name := range names {
			nodes = append(nodes, name+"="+testenv.Addr(c.t))
		}
	}
	for _, name := range names {
		addr := testenv.Addr(c.t)
		c.startStore(addr, setup.syncDelay, env, program, "store", "--listen", addr, "--store-dir", "store", "--name", name, "--store-nodes", strings.Join(nodes, ","))
		urls = append(urls, "nats://"+addr)
	}
	return strings.Join(urls, ",")
}

func startHalley(t *testing.T, setup storeSetup) *testbed {
	c := &testbed{t: t, dialect: halleyDialect{}, addrs: [2]string{testenv.Addr(t), testenv.Addr(t)}}
	program, env := proc.Program(t, "comet"), []string{"HALLEY_OORT_SECRET=" + cloudSecret}
	store := c.startHalleyStore(program, env, setup)
	var admin, gossip string
	for i, addr := range c.addrs {
		args := []string{
			program, "--name", fmt.Sprint("n", i), "--listen", addr, "--log-level", "warn", "--store", store,
			"--durable-channels", "/durable/**", "--presence-channels", "/room/**",
			"--jwt-secret-file", c.writeFile("secret", cloudSecret), "--rules-file", c.writeFile("rules.yaml", halleyRules),
		}
		if gossip != "" {
			args = append(args, "--join", gossip)
		}
		admin, gossip = testenv.Addr(t), testenv.Addr(t)
		args = append(args, "--admin", admin, "--gossip", gossip)
		c.nodes = append(c.nodes, c.startProcess("comet", append(env[:1:1], "HALLEY_API_TOKEN="+cloudSecret), args...))
		c.awaitNode(i)
	}
	proc.Until(t, proc.Patience, "the comets are linked", func() error {
		answer, err := http.Get("http://" + admin + "/metrics")
		if err != nil {
			return err
		}
		defer answer.Body.Close()
		text, err := io.ReadAll(answer.Body)
		if err == nil && !strings.Contains(string(text), `halley_oort_links{state="joined"} 1`) {
			return fmt.Errorf("%s has no link", admin)
		}
		return err
	})
	return c
}

const centrifugoConfig = `
usage_stats: {disabled: true}
log: {level: warn}
http_server: {address: %[1]q, port: %[2]s}
http_api: {key: %[3]q}
client: {token: {hmac_secret_key: %[3]q}}
engine: {type: redis, redis: {address: %[4]q}}
channel:
  namespaces:
    - {name: plain, allow_subscribe_for_client: true, allow_publish_for_client: true}
    - {name: room, allow_subscribe_for_client: true, presence: true}
    - {name: durable, allow_subscribe_for_client: true, allow_publish_for_client: true, allow_user_limited_channels: true,
       history_size: 1000, history_ttl: 24h, force_recovery: true}
`

func startCentrifugo(t *testing.T, program string, setup storeSetup, redisArgs ...string) *testbed {
	c := &testbed{t: t, dialect: centrifugoDialect{}, addrs: [2]string{testenv.Addr(t), testenv.Addr(t)}}
	redis := testenv.Addr(t)
	host, port, _ := net.SplitHostPort(redis)
	c.startStore(redis, setup.syncDelay, nil, append([]string{"redis-server", "--bind", host, "--port", port}, redisArgs...)...)
	for i, addr := range c.addrs {
		host, port, _ := net.SplitHostPort(addr)
		config := c.writeFile("config.yaml", fmt.Sprintf(centrifugoConfig, host, port, cloudSecret, redis))
		c.nodes = append(c.nodes, c.startProcess("centrifugo", nil, program, "--config", config))
		c.awaitNode(i)
	}
	return c
}

// centrifugoProgram builds Centrifugo, unless CENTRIFUGO names it.
func centrifugoProgram(t *testing.T) string {
	if path := os.Getenv("CENTRIFUGO"); path != "" {
		return path
	}
	dir := t.TempDir()
	install := exec.CommandContext(t.Context(), "go", "install", "github.com/centrifugal/centrifugo/v6@v"+centrifugoVersion)
	install.Dir, install.Env = dir, append(os.Environ(), "GOBIN="+dir)
	if out, err := install.CombinedOutput(); err != nil {
		testenv.Lacks(t, "redis", fmt.Errorf("building Centrifugo: %w: %s", err, out))
	}
	return filepath.Join(dir, "centrifugo")
}
