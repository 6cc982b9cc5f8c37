package main

import (
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestCometTool(t *testing.T) {
	const (
		building = "/tmp/go-build995514688/b001/exe/balancer"
		path     = "github.com/halleycomet/halley/cmd/balancer"
	)
	cached := "/root/.cache/go-build/c5/" + strings.Repeat("c5", 32) + "-d/balancer"
	for _, c := range []struct {
		called, executable, path, version string
		exists                            []string
		want                              string
	}{
		{"balancer", "/usr/local/bin/balancer", path, "v1.2.3", []string{"./cmd/comet"}, "comet"},
		{"bin/balancer", "/src/bin/balancer", path, "(devel)", []string{"bin/comet", "./cmd/comet"}, "bin/comet"},
		{"./balancer", "/src/balancer", path, "(devel)", []string{"./comet"}, "./comet"},
		{"/balancer", "/balancer", path, "v1.2.3", []string{"/comet"}, "/comet"},
		{"/opt/balancer", "/opt/balancer", path, "v1.2.3", nil, "comet"},
		{"/my tools/balancer", "/my tools/balancer", path, "v1.2.3", []string{"/my tools/comet"}, "comet"},
		{building, building, path, "(devel)", []string{"./cmd/comet", "go.mod"}, "go run ./cmd/comet"},
		{cached, cached, path, "(devel)", []string{"./cmd/comet", "go.mod"}, "go run ./cmd/comet"},
		{cached, cached, path, "(devel)", nil, "go run github.com/halleycomet/halley/cmd/comet"},
		{cached, cached, path, "v1.2.3", nil, "go run github.com/halleycomet/halley/cmd/comet@v1.2.3"},
		{building, building, "command-line-arguments", "", nil, "comet"},
	} {
		info := &debug.BuildInfo{Path: c.path, Main: debug.Module{Version: c.version}}
		got := cometCommandLineOf(c.called, c.executable, info, func(path string) bool { return slices.Contains(c.exists, path) })
		if got != c.want {
			t.Errorf("%s at %s with %q: %q, want %q", c.called, c.executable, c.exists, got, c.want)
		}
	}
}

// Port 8080 is taken on many machines, so the error must say what to do.
func TestTheDemoNamesAWayOutOfATakenPort(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		taken := testenv.Listen(t)
		c := start(t, map[string]string{"HALLEY_LISTEN": taken.Addr().String()}, "demo")
		c.wait(t)
		if said := c.stderr.String(); !strings.Contains(said, "with --listen 127.0.0.1:0\n") {
			t.Errorf("said %s", said)
		}
	})
}

func TestDemo(t *testing.T) {
	t.Parallel()
	c := start(t, map[string]string{"HALLEY_LISTEN": "127.0.0.1:0", "HALLEY_COMETS": "http://elsewhere"}, "demo", "--comets", "2")
	await(t, "it says where it listens", func() bool {
		return strings.Contains(c.stdout.String(), "A balancer with 2 comets behind it is running at http://127.0.0.1:")
	})
	if got := c.end(t); got != cli.ExitDone {
		t.Errorf("it ends with %d: %s", got, c.stderr.String())
	}
	c = start(t, nil, "demo", "--comets", "0")
	if got := c.wait(t); got != cli.ExitUsage || !strings.Contains(c.stderr.String(), "--comets") {
		t.Errorf("no comets: status %d\n%s", got, c.stderr.String())
	}
}
