package main

import (
	"runtime/debug"
	"strings"
	"testing"
)

// ownBuild describes this command, which links only the standard library.
func ownBuild(deps ...*debug.Module) *debug.BuildInfo {
	const module = "github.com/halleycomet/halley"
	return &debug.BuildInfo{Path: module + "/deploy/release/notices", Main: debug.Module{Path: module}, Deps: deps}
}

func TestOwnModuleAndStandardLibraryAreNoModulesOfOthers(t *testing.T) {
	t.Parallel()
	modules := map[string]*component{}
	if err := addModules(modules, ownBuild()); err != nil || len(modules) > 0 {
		t.Errorf("got %v and the modules %v, want no error and none", err, modules)
	}
}

func TestProgramFromOtherSourcesFails(t *testing.T) {
	t.Parallel()
	for _, known := range []map[string]*component{{}, {"example.com/m": {version: "v1.1.0"}}} {
		err := addModules(known, ownBuild(&debug.Module{Path: "example.com/m", Version: "v1.0.0"}))
		if want := "it links example.com/m v1.0.0"; err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("with %d known modules, got the error %v, want %q", len(known), err, want)
		}
	}
}
