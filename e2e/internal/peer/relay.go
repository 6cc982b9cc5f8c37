package peer

import (
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

// RelayServlet builds the servlet of testdata/clients/relay, and returns how to start it in "jetty" or "tomcat".
// The caller adds the remaining arguments.
func RelayServlet(tb testing.TB, container string) proc.Spec {
	tb.Helper()
	return proc.Spec{Name: container, Path: "java", Dir: dir(tb, "relay"), Args: append(jvm("128m", "relay"), container)}
}
