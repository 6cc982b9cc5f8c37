package proc

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// programs are ours; each is built at its first use.
var programs = map[string]func() error{
	"balancer":   sync.OnceValue(func() error { return build("balancer", "./cmd/balancer") }),
	"comet":      sync.OnceValue(func() error { return build("comet", "./cmd/comet") }),
	"bare":       sync.OnceValue(func() error { return build("bare", "./e2e/internal/bare") }),
	"backend":    sync.OnceValue(func() error { return build("backend", "./e2e/internal/rig/backend") }),
	"faultcrowd": sync.OnceValue(func() error { return build("faultcrowd", "./e2e/internal/faultcrowd") }),
}

// Prebuilt is a folder with programs to start instead of building them. Tests that look at a release set it before
// the first program is started.
var Prebuilt string

// directory is where this test binary's programs are; Main removes it. It lies in one that all test binaries share.
var directory = sync.OnceValues(func() (string, error) {
	root, err := Root()
	if err != nil {
		return "", err
	}
	shared := filepath.Join(root, "bin", "test")
	if testenv.Race {
		shared += "-race"
	}
	if err := os.MkdirAll(shared, 0o755); err != nil {
		return "", err
	}
	return os.MkdirTemp(shared, "run-")
})

// Main runs the tests of a package that starts our programs, and clears away what
// was built for them. TestMain calls it.
func Main(m *testing.M) {
	if err := thisMachine.relock(syscall.LOCK_SH); err != nil {
		panic(err)
	}
	code := m.Run()
	if dir, err := directory(); err == nil {
		os.RemoveAll(dir)
	}
	os.Exit(code)
}

// Program returns the path of one of our programs, "balancer", "comet", "bare" (with
// which the comet is compared), "faultcrowd" or "backend" (which stands behind the balancer and others when they are
// compared), built once for all tests, with the race detector when they have it.
func Program(tb testing.TB, name string) string {
	tb.Helper()
	if Prebuilt != "" {
		return filepath.Join(Prebuilt, name)
	}
	if err := programs[name](); err != nil {
		tb.Fatal(err)
	}
	dir, _ := directory()
	return filepath.Join(dir, name)
}

// build brings the shared program up to date, which go build does without linking if it is, and gives this test binary
// a link of its own: a later build replaces the shared file.
func build(name, path string) error {
	dir, err := directory()
	if err != nil {
		return fmt.Errorf("make a directory for the programs: %w", err)
	}
	shared := filepath.Join(filepath.Dir(dir), name)
	unlock, err := Lock(shared + ".lock")
	if err != nil {
		return err
	}
	defer unlock()
	// Debug information makes linking slow, and stack traces do not need it. A stamp of the commit would outdate the
	// program with each commit.
	args := []string{"build", "-ldflags=-s -w", "-buildvcs=false", "-o", shared}
	if testenv.Race {
		args = append(args, "-race")
	}
	cmd := exec.Command("go", append(args, path)...)
	if cmd.Dir, err = Root(); err != nil {
		return err
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("go %v: %w\n%s", cmd.Args[1:], err, out)
	}
	return os.Link(shared, filepath.Join(dir, name))
}

// Root returns the directory of go.mod, above the working directory that go test
// gives a package.
func Root() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", fmt.Errorf("find the module: %w", err)
	}
	for {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir, nil
		}
		up := filepath.Dir(dir)
		if up == dir {
			return "", fmt.Errorf("find the module: no go.mod above the working directory")
		}
		dir = up
	}
}
