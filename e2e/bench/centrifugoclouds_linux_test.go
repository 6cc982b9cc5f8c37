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
	"strings"
	"testing"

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

// testbed is two nodes and their store.
type testbed struct {
	t *testing.T
	dialect
	addrs     [2]string
	processes []*proc.Process
	tally     tally
}

func (c *testbed) startProcess(name, path string, env []string, args ...string) {
	c.processes = append(c.processes, proc.Start(c.t, proc.Spec{Name: name, Path: path, Args: args, Env: env, Dir: c.t.TempDir()}))
}

func (c *testbed) writeFile(name, text string) string {
	path := filepath.Join(c.t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		c.t.Fatal(err)
	}
	return path
}

func (c *testbed) awaitStore(addr string) {
	proc.Until(c.t, proc.Patience, "the store listens", func() error {
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			return err
		}
		return conn.Close()
	})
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

// measureUsage adds up all three processes.
func (c *testbed) measureUsage() (sum rig.Usage) {
	for _, p := range c.processes {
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

func startHalley(t *testing.T) *testbed {
	c := &testbed{t: t, dialect: halleyDialect{}, addrs: [2]string{testenv.Addr(t), testenv.Addr(t)}}
	program, store := proc.Program(t, "comet"), testenv.Addr(t)
	env := []string{"HALLEY_OORT_SECRET=" + cloudSecret}
	c.startProcess("store", program, env, "store", "--listen", store, "--store-dir", "store")
	c.awaitStore(store)
	var admin, gossip string
	for i, addr := range c.addrs {
		args := []string{
			"--name", fmt.Sprint("n", i), "--listen", addr, "--log-level", "warn", "--store", "nats://" + store,
			"--durable-channels", "/durable/**", "--presence-channels", "/room/**",
			"--jwt-secret-file", c.writeFile("secret", cloudSecret), "--rules-file", c.writeFile("rules.yaml", halleyRules),
		}
		if gossip != "" {
			args = append(args, "--join", gossip)
		}
		admin, gossip = testenv.Addr(t), testenv.Addr(t)
		c.startProcess("comet", program, append(env[:1:1], "HALLEY_API_TOKEN="+cloudSecret), append(args, "--admin", admin, "--gossip", gossip)...)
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

func startCentrifugo(t *testing.T, program string, redisArgs ...string) *testbed {
	c := &testbed{t: t, dialect: centrifugoDialect{}, addrs: [2]string{testenv.Addr(t), testenv.Addr(t)}}
	redis := testenv.Addr(t)
	host, port, _ := net.SplitHostPort(redis)
	c.startProcess("redis", "redis-server", nil, append([]string{"--bind", host, "--port", port}, redisArgs...)...)
	c.awaitStore(redis)
	for i, addr := range c.addrs {
		host, port, _ := net.SplitHostPort(addr)
		c.startProcess("centrifugo", program, nil, "--config", c.writeFile("config.yaml", fmt.Sprintf(centrifugoConfig, host, port, cloudSecret, redis)))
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
