package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"strings"
	"syscall"

	"github.com/halleycomet/halley/cmd/balancer/internal/demo"
	"github.com/halleycomet/halley/internal/program/cli"
)

func demoCommand() cli.Command {
	return cli.Command{
		Name:   "demo",
		Brief:  "Run a balancer and comets in one process, with a web page for trying them out.",
		Server: true,
		Declare: func(s *cli.Settings) cli.Action {
			cfg := demo.DefaultConfig()
			verbose := false
			s.String(&cfg.Listen, "listen", "ADDR", "Address of the demo page and the balancer, HOST:PORT. Port 0 picks a free "+
				"port. Anyone who can reach this address can stop the comets.")
			s.Int(&cfg.Comets, "comets", "COMETS", "How many comets to run.").NoEnv()
			s.Duration(&cfg.RebalanceAfter, "rebalance-after", "Rebalance automatically once the load has been uneven for this "+
				"long. 0 disables automatic rebalancing.").NoEnv()
			s.Bool(&verbose, "verbose", "Log what the balancer and the comets do.").NoEnv()
			return cli.Action{
				Check: func() error {
					r := cli.NewReport(s)
					r.All(cfg.Validate(), nil)
					return r.Err()
				},
				Run: func(ctx context.Context, call cli.Call) error {
					cfg.Out, cfg.Tool = call.Stdout, cometCommandLine()
					level := cli.LogError
					if verbose {
						level = cli.LogInfo
					}
					cfg.Log = cli.NewLogger(call.Stderr, level)
					call.LogWarnings(cfg.Log)
					return addPortHint(demo.Run(ctx, cfg), cfg.Listen)
				},
			}
		},
	}
}

// addPortHint adds a hint to the error for a port in use, so that a first-time user is not stuck.
func addPortHint(err error, listen string) error {
	if !errors.Is(err, syscall.EADDRINUSE) {
		return err
	}
	host, _, _ := net.SplitHostPort(listen)
	return fmt.Errorf("%w: choose another port with --listen, or let the system choose one with --listen %s", err, net.JoinHostPort(host, "0"))
}

// cometCommandLine returns the command that runs the comet program, judging by how this program was started. It
// appears in hints for the user to copy.
func cometCommandLine() string {
	executable, _ := os.Executable()
	info, _ := debug.ReadBuildInfo()
	exists := func(path string) bool { _, err := os.Stat(path); return err == nil }
	return cometCommandLineOf(os.Args[0], executable, info, exists)
}

// byGoRun matches the paths of programs started by `go run`: a temporary directory or the build
// cache.
var byGoRun = regexp.MustCompile(`/go-build\d+/b\d+/exe/[^/]+$|/[0-9a-f]{64}-d/[^/]+$`)

func cometCommandLineOf(called, executable string, info *debug.BuildInfo, exists func(string) bool) string {
	const name, sources = "comet", "./cmd/comet"
	if byGoRun.MatchString(filepath.ToSlash(executable)) {
		switch {
		case exists(sources):
			return "go run " + sources
		case info == nil || !strings.HasSuffix(info.Path, "/cmd/balancer"): // go run was given file names
			return name
		}
		tool := "go run " + strings.TrimSuffix(info.Path, "balancer") + name
		if version := info.Main.Version; strings.HasPrefix(version, "v") && !exists("go.mod") {
			tool += "@" + version
		}
		return tool
	}
	// When started by a path such as bin/balancer, look for comet in the same directory: it may not be on
	// PATH.
	at := strings.LastIndexAny(called, `/`+string(filepath.Separator)) + 1
	beside := called[:at] + name + filepath.Ext(called)
	if at == 0 || !exists(beside) || strings.ContainsAny(beside, " '\"$") {
		return name
	}
	return beside
}
