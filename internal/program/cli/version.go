package cli

import (
	"context"
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
)

// Release is the version that these sources are, or will become. The changelog, the chart, the npm package and the Maven module have the same.
const Release = "0.12.0"

// pseudoVersion matches the end of the version that Go gives to a commit without a tag.
var pseudoVersion = regexp.MustCompile(`\d{14}-([0-9a-f]{12}(?:\+dirty)?)$`)

// version overrides the version recorded by the Go toolchain, which has none unless the sources come from a
// checkout or a module proxy:
//
//	go build -ldflags "-X github.com/halleycomet/halley/internal/program/cli.version=v1.2.3" ./cmd/...
var version string

// Version returns the version of the running program: v1.2.3 for a release or a tag. Any other build is
// v1.2.3-devel, followed by its commit if that is known.
func Version() string {
	info, _ := debug.ReadBuildInfo()
	return versionOf(version, info)
}

func versionOf(set string, info *debug.BuildInfo) string {
	set = strings.TrimSpace(set)
	if set != "" {
		return set
	}
	const devel = "v" + Release + "-devel"
	if info == nil || info.Main.Version == "" || info.Main.Version == "(devel)" {
		return devel
	}
	if found := pseudoVersion.FindStringSubmatch(info.Main.Version); found != nil {
		return devel + "+" + strings.ReplaceAll(found[1], "+", ".")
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
