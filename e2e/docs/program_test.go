//go:build e2e

package docs

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

// serve is the last line of the page's program.
const serve = "log.Fatal(server.Serve(context.Background(), ln))\n"

// The program of docs/reference/embedding.md builds, and clients can have sessions with it and call it.
func TestEmbeddedCometServes(t *testing.T) {
	at := startEmbedded(t, build(t, embedded(t)))
	health := tool(t, nil, "health", at)
	if status := health.Wait(proc.Patience); status != 0 {
		t.Errorf("comet health ended with status %d:\n%s", status, health.Log())
	}
	now, _ := connect(t, at).call("/service/time", 0).(string)
	if _, err := time.Parse(time.RFC3339, now); err != nil {
		t.Errorf("the remote call: %v", err)
	}
}

// What the page's program publishes reaches its clients.
func TestEmbeddedCometPublishes(t *testing.T) {
	at := startEmbedded(t, build(t, change(t, embedded(t), [][2]string{{serve, snippet(t, "clock, err :=") + serve}})))
	heard := hearing(t, at, "/clock", `/clock "`)
	proc.Until(t, proc.Patience, "the clock ticks", heard)
}

// With the page's service and authorizer, clients can call the one and are stopped by the other.
func TestEmbeddedCometAuthorizes(t *testing.T) {
	at := startEmbedded(t, build(t, change(t, embedded(t), [][2]string{{serve, snippet(t, "// The reply goes") + serve}})))
	if got := connect(t, at).call("/service/greet", "you"); got != "Hello you" {
		t.Errorf("the service answered %v", got)
	}
	for channel, want := range map[string]int{"/news": 0, "/stocks/a": 1} {
		if status := tool(t, nil, "pub", at, channel, `"you"`).Wait(proc.Patience); status != want {
			t.Errorf("publishing to %s ended with status %d, want %d", channel, status, want)
		}
	}
}

// With the page's policy, clients need a token, and may do only what the rules allow.
func TestEmbeddedCometChecksTokens(t *testing.T) {
	const secret = "0123456789abcdef0123456789abcdef"
	path := build(t, change(t, embedded(t), [][2]string{{serve, snippet(t, "checks :=") + serve}}), module+"comet/access")
	for name, text := range map[string]string{"secret.txt": secret, "rules.yaml": "rules: [{channel: '/user/{sub}', allow: [publish]}]"} {
		if err := os.WriteFile(filepath.Join(filepath.Dir(path), name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	at := startEmbedded(t, path)
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{"sub": "ann", "exp": time.Now().Add(time.Hour).Unix()}).SignedString([]byte(secret))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		env     []string
		channel string
		status  int
	}{
		{[]string{"HALLEY_TOKEN=" + token}, "/user/ann", 0},
		{[]string{"HALLEY_TOKEN=" + token}, "/user/bob", 1},
		{nil, "/user/ann", 1},
	} {
		pub := proc.Start(t, proc.Spec{Name: "comet pub", Path: proc.Program(t, "comet"), Args: []string{"pub", at, c.channel, "1"}, Env: c.env})
		if status := pub.Wait(proc.Patience); status != c.status {
			t.Errorf("publishing to %s with %d tokens ended with status %d, want %d", c.channel, len(c.env), status, c.status)
		}
	}
}

// Mounted in net/http as the page says, the program answers the same call.
func TestEmbeddedCometIsMounted(t *testing.T) {
	at := startEmbedded(t, build(t, change(t, embedded(t), [][2]string{{serve, snippet(t, "mux := http")}}), "net/http"))
	now, _ := connect(t, at).call("/service/time", 0).(string)
	if _, err := time.Parse(time.RFC3339, now); err != nil {
		t.Errorf("the remote call: %v", err)
	}
}

// The page's program for a cloud is the example of comet/node, which e2e/chaos runs through a stop and a kill.
func TestEmbeddedCloudIsTheExample(t *testing.T) {
	example, err := os.ReadFile(filepath.Join(root, "comet", "node", "example_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	words := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	_, body, found := strings.Cut(string(example), "func Example() {")
	if !found || !strings.Contains(words(pages(t)["docs/reference/embedding.md"]), words("func main() {"+body)) {
		t.Errorf("docs/reference/embedding.md does not have the example:%s", body)
	}
}

// The page's shared map compiles, given a node.
func TestEmbeddedMapCompiles(t *testing.T) {
	withMap := embedded(t) + "func share(n *node.Node) {\n" + snippet(t, "scores, err :=") + "}\n"
	build(t, withMap, module+"comet/node", module+"cluster/oort/object")
}

// snippet returns the block of the page that begins with the given text.
func snippet(t *testing.T, begin string) string {
	t.Helper()
	_, rest, found := strings.Cut(pages(t)["docs/reference/embedding.md"], "\n\n    "+begin)
	if !found {
		t.Fatalf("docs/reference/embedding.md has no block that begins with %q", begin)
	}
	block := begin
	for line := range strings.Lines(rest) {
		if block != begin && line != "\n" && !strings.HasPrefix(line, "    ") {
			break
		}
		block += line
	}
	return strings.TrimSpace(block) + "\n"
}

// embedded returns the program of the page.
func embedded(t *testing.T) string {
	t.Helper()
	return snippet(t, "package main")
}

const module = "github.com/halleycomet/halley/"

// build returns the path of the built program, with more imports. It takes any free port, and tells which.
func build(t *testing.T, program string, imports ...string) string {
	t.Helper()
	program = change(t, program, [][2]string{
		{`net.Listen("tcp", "127.0.0.1:8081")`, `net.Listen("tcp", "127.0.0.1:0"); os.Stdout.WriteString(ln.Addr().String() + "\n")`},
		{`"net"`, `"` + strings.Join(append(imports, "net", "os"), `"; "`) + `"`},
	})
	dir := t.TempDir()
	source, path := filepath.Join(dir, "main.go"), filepath.Join(dir, "program")
	if err := os.WriteFile(source, []byte(program), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("go", "build", "-ldflags=-s -w", "-o", path, source).CombinedOutput(); err != nil {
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

// startEmbedded starts the program in its own directory, and returns the URL of its comet.
func startEmbedded(t *testing.T, path string) string {
	t.Helper()
	var address atomic.Pointer[string]
	proc.Start(t, proc.Spec{
		Name: "program", Path: path, Dir: filepath.Dir(path),
		OnLine: func(line string) { address.CompareAndSwap(nil, &line) },
	})
	proc.Until(t, proc.Patience, "the program listens", func() error {
		if address.Load() == nil {
			return errors.New("it has told no address")
		}
		return nil
	})
	return "http://" + *address.Load() + "/cometd"
}

// hearing subscribes to a channel. The result fails until a message with the text has arrived.
func hearing(t *testing.T, at, channel, text string) func() error {
	t.Helper()
	var heard atomic.Bool
	tool(t, func(line string) {
		if strings.Contains(line, text) {
			heard.Store(true)
		}
	}, "sub", at, channel)
	return func() error {
		if !heard.Load() {
			return errors.New("the subscriber has heard nothing")
		}
		return nil
	}
}

// tool starts a command of comet.
func tool(t *testing.T, onLine func(string), args ...string) *proc.Process {
	t.Helper()
	return proc.Start(t, proc.Spec{Name: "comet " + args[0], Path: proc.Program(t, "comet"), Args: args, OnLine: onLine})
}
