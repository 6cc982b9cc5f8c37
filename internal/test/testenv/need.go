package testenv

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/net/openfiles"
)

// RequireVar names the variable that lists, comma-separated, the tools whose
// absence is a failure.
const RequireVar = "HALLEY_REQUIRE"

// probes say why a tool cannot be used, or nil. Costly probes run only once, since probing Docker, for
// example, starts a process.
var probes = map[string]func() error{
	"node":    sync.OnceValue(probeNode),
	"java":    sync.OnceValue(probeJava),
	"docker":  sync.OnceValue(probeDocker),
	"browser": sync.OnceValue(probeBrowser),
	"netns":   sync.OnceValue(probeNetns),
	"haproxy": sync.OnceValue(func() error { return errOf(System("haproxy")) }),
	"nginx":   sync.OnceValue(func() error { return errOf(System("nginx")) }),

	"root":         probeRoot,
	"curl":         func() error { return inPath("curl") },
	"python":       func() error { return inPath("python3") },
	"openssl":      func() error { return inPath("openssl") },
	"slowhttptest": func() error { return inPath("slowhttptest") },
	"helm":         func() error { return inPath("helm") },
	"pods":         probePods,
	"kubernetes":   func() error { return inPath("etcd", "kube-apiserver", "kube-controller-manager", "kubectl", "helm3") },
	"prometheus":   func() error { return inPath("prometheus", "promtool") },
	"redis":        func() error { return inPath("redis-server") },
	"systemd":      func() error { return inPath("systemd-analyze") },
	"strace":       func() error { return inPath("strace") },
	"zsh":          func() error { return inPath("zsh", "pkill") },
}

// Need skips the test by name when the machine lacks what it names: "node"
// (Node and npm), "java" (a JDK and Maven), "docker" (a daemon that answers, and
// compose), "browser" (Chromium), "netns" (network namespaces that this user can
// make and enter), "haproxy", "nginx", "openssl", "curl", "strace", "slowhttptest", "helm", "prometheus" (with promtool),
// "kubernetes" (its control plane), "pods" (its node), "python", "redis", "systemd", "zsh" (with pkill) or "root".
// When HALLEY_REQUIRE lists it, the test fails instead.
func Need(tb testing.TB, what string) {
	tb.Helper()
	probe, known := probes[what]
	if !known {
		tb.Fatalf("testenv: unknown need %q", what)
		return
	}
	skipOrFail(tb, what, probe(), os.Getenv(RequireVar))
}

// NeedFiles is for a test that has hundreds or thousands of files open, such as real connections. It skips the test unless
// the limit on open files is ample. When HALLEY_REQUIRE lists "files", the test fails instead.
func NeedFiles(tb testing.TB) {
	tb.Helper()
	Lacks(tb, "files", checkFileLimit(openfiles.Limit()))
}

// checkFileLimit takes 0 for no limit.
func checkFileLimit(limit int) error {
	const ample = 8192
	if limit > 0 && limit < ample {
		return fmt.Errorf("the limit on open files is %d, and the test wants %d; see ulimit -Hn", limit, ample)
	}
	return nil
}

// Lacks is Need for what turns out to be missing later, such as packages that an installed tool cannot
// fetch.
func Lacks(tb testing.TB, what string, missing error) {
	tb.Helper()
	skipOrFail(tb, what, missing, os.Getenv(RequireVar))
}

// skipOrFail skips or fails the test if a tool is missing. It does not inspect the machine.
func skipOrFail(tb testing.TB, what string, missing error, require string) {
	tb.Helper()
	if missing == nil {
		return
	}
	if slices.Contains(splitList(require), what) {
		tb.Fatalf("needs %s, which %s requires: %v", what, RequireVar, missing)
		return
	}
	tb.Skipf("skipped: needs %s (%v)", what, missing)
}

func probeRoot() error {
	if os.Geteuid() != 0 {
		return errors.New("not root")
	}
	return nil
}

func probePods() error {
	return inPath("kubelet", "kube-proxy", "kube-scheduler", "coredns", "containerd", "ctr", "runc", "iptables", "conntrack", "/usr/lib/cni/bridge")
}

func probeNode() error { return inPath("node", "npm") }

// probeJava wants the compiler too: a JRE without it cannot build the test servers.
func probeJava() error { return inPath("java", "javac", "mvn") }

func probeBrowser() error {
	_, err := Browser()
	return err
}

// Browser returns the path of a Chromium-like browser.
func Browser() (string, error) {
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome", "google-chrome-stable"} {
		if path, err := exec.LookPath(name); err == nil {
			return path, nil
		}
	}
	return "", errors.New("no chromium or google-chrome in PATH")
}

// probeDocker asks the daemon, since a client without a daemon is of no use.
func probeDocker() error {
	if _, err := Compose(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	out, err := exec.CommandContext(ctx, "docker", "version", "--format", "{{.Server.Version}}").CombinedOutput()
	if err != nil {
		return fmt.Errorf("docker version: %w: %.200s", err, out)
	}
	return nil
}

// probeNetns makes a namespace, enters it, and removes it: each step needs different privileges. The
// command exists on Linux only.
func probeNetns() error {
	if err := inPath("ip"); err != nil {
		return err
	}
	if err := probeRoot(); err != nil {
		return err
	}
	name := fmt.Sprintf("halley-probe%d", os.Getpid())
	for _, args := range [][]string{{"netns", "add", name}, {"netns", "exec", name, "true"}, {"netns", "del", name}} {
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		out, err := exec.CommandContext(ctx, "ip", args...).CombinedOutput()
		cancel()
		if err != nil {
			err = fmt.Errorf("ip netns %s: %w: %.200s", args[1], err, out)
			if args[1] == "exec" {
				err = errors.Join(err, exec.Command("ip", "netns", "del", name).Run())
			}
			return err
		}
	}
	return nil
}

// Compose returns the command that runs Docker Compose: the plugin, or the older standalone program.
func Compose() ([]string, error) {
	if err := inPath("docker"); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	if exec.CommandContext(ctx, "docker", "compose", "version").Run() == nil {
		return []string{"docker", "compose"}, nil
	}
	if err := inPath("docker-compose"); err != nil {
		return nil, err
	}
	return []string{"docker-compose"}, nil
}

// System looks for a program in PATH and in /usr/sbin, which often only root has in its PATH.
func System(name string) (string, error) {
	if path, err := exec.LookPath(name); err == nil {
		return path, nil
	}
	if path, err := exec.LookPath(filepath.Join("/usr/sbin", name)); err == nil {
		return path, nil
	}
	return "", fmt.Errorf("no %s in PATH or /usr/sbin", name)
}

func errOf(_ string, err error) error { return err }

// inPath reports every program that cannot be found, not only the first.
func inPath(names ...string) error {
	var errs []error
	for _, name := range names {
		if _, err := exec.LookPath(name); err != nil {
			errs = append(errs, fmt.Errorf("no %s in PATH", name))
		}
	}
	return errors.Join(errs...)
}
