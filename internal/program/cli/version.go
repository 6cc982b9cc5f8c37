package cli

import (
	"context"
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"
)

// version overrides the version recorded by the Go toolchain, which has none unless the sources come from a
// checkout or a module proxy:
//
//	go build -ldflags "-X github.com/halleycomet/halley/internal/program/cli.version=v1.2.3" ./cmd/...
var version string

// Version returns the version of the running program: a tag, a pseudo-version with the commit, or
// "devel" if unknown.
func Version() string {
	info, _ := debug.ReadBuildInfo()
	return versionOf(version, info)
}

func versionOf(set string, info *debug.BuildInfo) string {
	set = strings.TrimSpace(set)
	if set != "" {
		return set
	}
	if info == nil || info.Main.Version == "" || info.Main.Version == "(devel)" {
		return "devel"
	}
	return info.Main.Version
}

const versionCommandName = "version"

// versionCommand prints a line whose second word is the version.
func (p *Program) versionCommand() Command {
	return Command{
		Name:  versionCommandName,
		Brief: "Print the version, like --version.",
		Declare: func(*Settings) Action {
			return Action{Run: func(_ context.Context, call Call) error {
				_, err := fmt.Fprintf(call.Stdout, "%s %s %s %s/%s\n", p.Name, Version(), runtime.Version(), runtime.GOOS, runtime.GOARCH)
				return err
			}}
		},
	}
}

func isVersion(arg string) bool { return arg == "--version" || arg == "-V" }
