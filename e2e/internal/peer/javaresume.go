package peer

import (
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

// JavaResume is the variant of the project java-resume that always runs. A variant is a profile of its pom: one version
// of CometD's Java client with its transports, compiled together with the sources of comet/java.
const JavaResume = "cometd8"

// OtherJavaResume are the variants for thorough runs.
var OtherJavaResume = []string{"cometd5", "cometd6", "cometd7", "cometd9"}

// javaResumeOverOkHttp runs only on request, because not every Maven repository has CometD's transports for OkHttp.
const javaResumeOverOkHttp = "okhttp"

var javaResumeBuilds = newJavaResumeBuilds()

func newJavaResumeBuilds() map[string]*project {
	sums := []string{"pom.xml", "src/main/java/halley/*.java", "../../../comet/java/src/main/java/io/github/halleycomet/halley/*.java"}
	builds := map[string]*project{}
	for _, variant := range append([]string{JavaResume, javaResumeOverOkHttp}, OtherJavaResume...) {
		builds[variant] = &project{need: "java", sums: sums, out: filepath.Join("target", variant), steps: [][]string{
			{"mvn", "-B", "-q", "-o", "-P", variant, "compile"},
			{"mvn", "-B", "-q", "-P", variant, "compile"},
		}}
	}
	return builds
}

// JavaResumeProgram builds a variant, and returns how to start it for a short test.
func JavaResumeProgram(tb testing.TB, variant string) proc.Spec {
	tb.Helper()
	return javaResumeProgram(tb, variant, quickJVM)
}

func javaResumeProgram(tb testing.TB, variant string, jvmFlags []string) proc.Spec {
	tb.Helper()
	build := javaResumeBuilds[variant]
	if build == nil {
		tb.Fatalf("java-resume has no variant %q", variant)
	}
	folder := build.prepare(tb, filepath.Join("testdata", "clients", "java-resume"))
	return proc.Spec{
		Name: "java-" + variant, Path: "java", Dir: filepath.Join(folder, build.out),
		Args: slices.Concat(jvmFlags, []string{"-Xmx256m", "-cp", "classes:lib/*", "halley.Host"}),
	}
}

// JavaHost is a JVM with many of CometD's clients, each of which has Halley's extension.
type JavaHost struct{ host *Host }

// StartJavaHost starts a variant for a short test. It first loads its classes with a comet of its own: beside other work,
// that can take so long that CometD's client gives up its WebSocket.
func StartJavaHost(tb testing.TB, variant string) JavaHost {
	tb.Helper()
	h := startJavaHost(tb, JavaResumeProgram(tb, variant))
	m := cloud.New(tb).Comet("warm-up")
	for _, transport := range []string{LongPolling, WebSocket} {
		c := h.Open(tb, JavaOptions{URL: m.URL(), Transport: transport})
		c.Connected(2*proc.Patience, 0)
		c.Disconnect()
	}
	return h
}

// StartDefaultJavaHost starts a variant as an application would: with the JVM's default compilers, and without a warm-up.
func StartDefaultJavaHost(tb testing.TB, variant string) JavaHost {
	tb.Helper()
	return startJavaHost(tb, javaResumeProgram(tb, variant, nil))
}

func startJavaHost(tb testing.TB, s proc.Spec) JavaHost {
	tb.Helper()
	h := newHost(tb)
	s.OnLine = h.line
	h.Process = proc.Start(tb, s)
	return JavaHost{h}
}

// JavaOptions say what client a [JavaHost] opens.
type JavaOptions struct {
	// URL is the Bayeux endpoint. The Transport WebSocket has long-polling to fall back to.
	URL, Transport string
	// Ack registers CometD's extension for acknowledged messages.
	Ack bool
	// Secret, if it is set, signs a new token of the user "ann" for each handshake. The token expires after TokenLifetime.
	Secret        string
	TokenLifetime time.Duration
}

// Open starts a client, which handshakes by itself.
func (h JavaHost) Open(tb testing.TB, o JavaOptions) *Client {
	tb.Helper()
	return h.host.open(tb, Options{Project: "java", Transport: o.Transport, Ack: o.Ack}, map[string]any{
		"cmd": "open", "url": o.URL, "transport": o.Transport, "ack": o.Ack, "secret": o.Secret,
		"tokenSeconds": int(o.TokenLifetime.Seconds()),
	})
}

// Reading says where a reader of a [JavaHost] begins. The zero value begins now.
type Reading struct {
	// After is a saved position, and Last is a number of the newest messages.
	After uint64
	Last  int
	// Count, if it is set, replaces the events of so many messages by the one event "counted".
	Count int
}

// Read gives a client of a [JavaHost] a reader for a channel or pattern.
func (c *Client) Read(subscription string, r Reading) {
	c.tb.Helper()
	c.tell(map[string]any{"cmd": "subscribe", "channel": subscription, "after": r.After, "last": r.Last, "count": r.Count})
}
