package peer

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// Plain is a server of others that stands by itself.
type Plain struct {
	*proc.Process
	// URL has the path of its Bayeux endpoint.
	URL string
}

// StartFayeServer starts Faye's server, which holds a connect for so many seconds.
func StartFayeServer(tb testing.TB, timeout int) *Plain {
	tb.Helper()
	return startPlain(tb, "faye", "node", "faye", "server.js", "--timeout", strconv.Itoa(timeout))
}

// StartFayeWithRedis starts Faye's server at an address, with its sessions in the Redis at another. It holds a connect for
// so many seconds.
func StartFayeWithRedis(tb testing.TB, listen, redis string, timeout int) *Plain {
	tb.Helper()
	return startPlain(tb, "faye", "node", "faye-redis", "server.js", "--listen", listen, "--redis", redis, "--timeout", strconv.Itoa(timeout))
}

// StartGuardedFaye starts Faye's server with a guarded subscribe. It takes its messages only from the Redis at an address.
func StartGuardedFaye(tb testing.TB, redis string) *Plain {
	tb.Helper()
	return startPlain(tb, "faye", "node", "faye-redis", "guarded.js", "--redis", redis)
}

// StartJavaServer starts CometD's Java server without Oort, which holds a connect for so
// many seconds.
func StartJavaServer(tb testing.TB, timeout int) *Plain {
	tb.Helper()
	return startPlain(tb, "cometd", "java", "java-server", "-jar", "target/java-server.jar", "--timeout", strconv.Itoa(timeout*1000))
}

// StartNodeApplication starts the server "express" or "faye" of the project combinations, which takes orders on stdin.
func StartNodeApplication(tb testing.TB, name, server, listen string, hold time.Duration) *Plain {
	tb.Helper()
	timeout := strconv.FormatInt(hold.Milliseconds(), 10)
	return startPlain(tb, name, "node", "combinations", "server.js", "--server", server, "--listen", listen, "--timeout", timeout)
}

func startPlain(tb testing.TB, name, program, project string, args ...string) *Plain {
	tb.Helper()
	var e events
	if !slices.Contains(args, "--listen") {
		args = append(args, "--listen", testenv.Addr(tb))
	}
	p := proc.Start(tb, proc.Spec{Name: name, Path: program, Dir: dir(tb, project), Args: args, OnLine: e.line})
	e.strict(tb, name)
	return &Plain{Process: p, URL: e.await(tb, proc.Patience, 0, name+" listens", func(e Event) bool { return e.Event == "ready" }).URL}
}
