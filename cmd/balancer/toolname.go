package main

import (
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"strings"
)

// cometTool returns the command that runs the comet program, judging by how this program was started. It
// appears in hints for the user to copy.
func cometTool() string {
	executable, _ := os.Executable()
	info, _ := debug.ReadBuildInfo()
	exists := func(path string) bool { _, err := os.Stat(path); return err == nil }
	return cometToolOf(os.Args[0], executable, info, exists)
}

// byGoRun matches the paths of programs started by `go run`: a temporary directory or the build
// cache.
var byGoRun = regexp.MustCompile(`/go-build\d+/b\d+/exe/[^/]+$|/[0-9a-f]{64}-d/[^/]+$`)

func cometToolOf(called, executable string, info *debug.BuildInfo, exists func(string) bool) string {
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
