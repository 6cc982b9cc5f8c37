package docs

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

// The program of docs/embedding.md builds, and clients can have sessions with it.
func TestEmbeddedCometServes(t *testing.T) {
	program, _ := embedded(t)
	at := startEmbedded(t, build(t, program))
	health := tool(t, nil, "health", at)
	if status := health.Wait(proc.Patience); status != 0 {
		t.Errorf("comet health ended with status %d:\n%s", status, health.Log())
	}
}

// With the page's service and authorizer, clients can call the one and are stopped by the other.
func TestEmbeddedCometAuthorizes(t *testing.T) {
	program, _ := embedded(t)
	_, rest, _ := strings.Cut(pages(t)["docs/embedding.md"], "before the call to `Serve`:\n\n")
	snippet, _, _ := strings.Cut(rest, "\n\n")
	const serve = "log.Fatal(server.Serve("
	at := startEmbedded(t, build(t, change(t, program, [][2]string{{serve, snippet + "\n" + serve}})))
	for channel, want := range map[string]int{"/service/greet": 0, "/stocks/a": 1} {
		if status := tool(t, nil, "pub", at, channel, `"you"`).Wait(proc.Patience); status != want {
			t.Errorf("publishing to %s ended with status %d, want %d", channel, status, want)
		}
	}
}

// With the end that the page gives for linked programs, what is published at one reaches the clients of the other.
func TestEmbeddedCometsAreLinked(t *testing.T) {
	program, end := embedded(t)
	const serve = "    log.Fatal(server.Serve(context.Background(), ln))\n"
	path := build(t, change(t, program, [][2]string{
		{serve, end},
		{`"app-1"`, `os.Args[1]`},
		{`"http://127.0.0.1:8081/cometd"`, `"http://" + ln.Addr().String() + "/cometd"`},
		{`"http://127.0.0.1:8082/cometd"`, `os.Args[2]`},
		{`"github.com/halleycomet/halley/comet"`, `"github.com/halleycomet/halley/comet"; "github.com/halleycomet/halley/cluster/oort"`},
	}))
	// The first one's entry is no comet. The second links to the first, and that links back.
	other := httptest.NewServer(http.NotFoundHandler())
	defer other.Close()
	first := startEmbedded(t, path, "app-1", other.URL+"/cometd")
	second := startEmbedded(t, path, "app-2", first)
	var heard atomic.Bool
	tool(t, func(line string) {
		if strings.Contains(line, "linked") {
			heard.Store(true)
		}
	}, "sub", first, "/news")
	proc.Until(t, proc.Patience, "a message crosses", func() error {
		if status := tool(t, nil, "pub", second, "/news", `"linked"`).Wait(proc.Patience); status != 0 {
			return errors.New("comet pub failed")
		}
		if !heard.Load() {
			return errors.New("the subscriber has heard nothing")
		}
		return nil
	})
}

// embedded returns the program of the page, and the end that the page gives for linked ones.
func embedded(t *testing.T) (program, end string) {
	t.Helper()
	_, page, found := strings.Cut(pages(t)["docs/embedding.md"], "    package main\n")
	program, rest, ended := strings.Cut(page, "\n    }\n\n")
	_, rest, linked := strings.Cut(rest, "    link := oort.DefaultConfig()\n")
	end, _, closed := strings.Cut(rest, "\n\n")
	if !found || !ended || !linked || !closed {
		t.Fatal("docs/embedding.md does not have a program and another end for it")
	}
	return "package main\n" + program + "\n}\n", "    link := oort.DefaultConfig()\n" + end + "\n"
}

// build returns the path of the built program. It takes any free port, and tells which.
func build(t *testing.T, program string) string {
	t.Helper()
	program = change(t, program, [][2]string{
		{`"127.0.0.1:8081"`, `"127.0.0.1:0"`},
		{`"net"`, `"net"; "os"`},
		{`log.Fatal(server.Serve(`, `os.Stdout.WriteString(ln.Addr().String() + "\n"); log.Fatal(server.Serve(`},
	})
	dir := t.TempDir()
	source, path := filepath.Join(dir, "main.go"), filepath.Join(dir, "program")
	if err := os.WriteFile(source, []byte(program), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("go", "build", "-o", path, source).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return path
}

// change replaces texts that each occur once.
func change(t *testing.T, text string, changes [][2]string) string {
	t.Helper()
	for _, c := range changes {
		if strings.Count(text, c[0]) != 1 {
			t.Fatalf("it does not have %s once:\n%s", c[0], text)
		}
		text = strings.Replace(text, c[0], c[1], 1)
	}
	return text
}

// startEmbedded starts the program and returns the URL of its comet.
func startEmbedded(t *testing.T, path string, args ...string) string {
	t.Helper()
	var address atomic.Pointer[string]
	proc.Start(t, proc.Spec{Name: "program", Path: path, Args: args, OnLine: func(line string) { address.CompareAndSwap(nil, &line) }})
	proc.Until(t, proc.Patience, "the program listens", func() error {
		if address.Load() == nil {
			return errors.New("it has told no address")
		}
		return nil
	})
	return "http://" + *address.Load() + "/cometd"
}

// tool starts a command of comet.
func tool(t *testing.T, onLine func(string), args ...string) *proc.Process {
	t.Helper()
	return proc.Start(t, proc.Spec{Name: "comet " + args[0], Path: proc.Program(t, "comet"), Args: args, OnLine: onLine})
}
