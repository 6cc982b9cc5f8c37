//go:build e2e && full

package chaos

import (
	"fmt"
	"net"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestGuardedCometD(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	start := func(name string, join ...string) *peer.Java {
		pipe := filepath.Join(dir, name)
		if err := syscall.Mkfifo(pipe, 0o600); err != nil {
			t.Fatal(err)
		}
		return peer.StartJava(t, name, "secret", []string{"/chaos/**"}, join, "--orders", pipe)
	}
	asServer := func(j *peer.Java) server { return server{Process: j.Process, url: "http://" + address(t, j.URL)} }
	survivor := start("survivor")
	victim := start("victim", survivor.URL)
	survivor.Joined(proc.Patience, victim.URL)
	victim.Joined(proc.Patience, survivor.URL)
	guardedService{
		survivor: asServer(survivor), victim: asServer(victim), outsider: asServer(start("outsider")),
		flags:   []string{"--fields", `{"user":"test{n}","password":"sesame"}`},
		command: func(string) string { return fmt.Sprintf("cat >'%s'", filepath.Join(dir, "survivor")) },
	}.check(t)
}

func TestGuardedFaye(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "redis")
	startRedis := func() string {
		addr := testenv.Addr(t)
		host, port, _ := net.SplitHostPort(addr)
		proc.Start(t, proc.Spec{Name: "redis", Path: "redis-server", Dir: t.TempDir(), Args: []string{"--bind", host, "--port", port, "--save", ""}})
		return addr
	}
	start := func(redis string) server {
		s := peer.StartGuardedFaye(t, redis)
		return server{Process: s.Process, url: "http://" + address(t, s.URL)}
	}
	redis := startRedis()
	guardedService{
		survivor: start(redis), victim: start(redis), outsider: start(startRedis()),
		flags:   []string{"--fields", `{"ext":{"password":"sesame"}}`},
		command: func(string) string { return "sed -u 's/^/PUBLISH /' | redis-cli -u redis://" + redis },
	}.check(t)
}
