package cli

import (
	"context"
	"os"
	"reflect"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
)

func TestVersion(t *testing.T) {
	defer func(before string) { version = before }(version)
	version = "v1.2.3"
	want := "balancer v1.2.3 " + runtime.Version() + " " + runtime.GOOS + "/" + runtime.GOARCH + "\n"
	for _, arg := range []string{"version", "--version", "-V"} {
		var f fixture
		if status, out, errs := f.run(context.Background(), nil, arg); status != ExitDone || out != want || errs != "" || f.ran != "" {
			t.Errorf("%s: status %d, %q, %q, ran %q; want %q", arg, status, out, errs, f.ran, want)
		}
	}
}

func TestVersionOfABuild(t *testing.T) {
	const devel = "v" + Release + "-devel"
	built := func(v string) *debug.BuildInfo { return &debug.BuildInfo{Main: debug.Module{Version: v}} }
	for _, c := range []struct {
		set  string
		info *debug.BuildInfo
		want string
	}{
		{"", built("v0.4.0"), "v0.4.0"},
		{"", built("v0.0.0-20261217101112-3152780e9e2d+dirty"), devel + "+3152780e9e2d.dirty"},
		{"", built("v0.3.1-0.20261217101112-3152780e9e2d"), devel + "+3152780e9e2d"},
		{"", built("(devel)"), devel},
		{"", built(""), devel},
		{"", nil, devel},
		{"v1.2.3", built("v0.4.0"), "v1.2.3"},
	} {
		if got := versionOf(c.set, c.info); got != c.want {
			t.Errorf("%q, %v: %q, want %q", c.set, c.info, got, c.want)
		}
	}
}

// The linker ignores -X for an unknown name, so a wrong one would leave the image without a version.
func TestTheImageSetsTheVersion(t *testing.T) {
	file, err := os.ReadFile("../../../Dockerfile")
	if err != nil {
		t.Fatal(err)
	}
	variable := reflect.TypeFor[Program]().PkgPath() + ".version"
	if !strings.Contains(string(file), "-X="+variable+"=${VERSION}") {
		t.Errorf("the Dockerfile does not set %s", variable)
	}
}

func TestEverythingHasOneVersion(t *testing.T) {
	for _, c := range []struct{ file, pattern string }{
		{"CHANGELOG.md", `(?m)^## (\S+)`},
		{"deploy/helm/halley/Chart.yaml", `(?m)^version: (.*)`},
		{"deploy/helm/halley/Chart.yaml", `(?m)^appVersion: (.*)`},
		{"comet/js/package.json", `"version": "(.*)"`},
		{"comet/java/pom.xml", `<artifactId>halley</artifactId>\s*<version>(.*)</version>`},
		{"docs/java.md", `<artifactId>halley</artifactId>\s*<version>(.*?)</version>`},
	} {
		text, err := os.ReadFile("../../../" + c.file)
		if err != nil {
			t.Fatal(err)
		}
		if found := regexp.MustCompile(c.pattern).FindSubmatch(text); found == nil || string(found[1]) != Release {
			t.Errorf("%s has %q, want %s", c.file, found, Release)
		}
	}
}
