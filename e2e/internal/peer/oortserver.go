package peer

import (
	"strconv"
	"testing"
)

// StartOortServer starts CometD's Java server with Oort for a measurement: unlike with [StartJava], the JVM has its
// default heap and compilers. The server observes a channel, joins the comets at the URLs in join (separated by commas),
// and holds a connect for timeout seconds.
func StartOortServer(tb testing.TB, secret, observe, join string, timeout int) *Plain {
	tb.Helper()
	return startPlain(tb, "cometd", "java", "java-oort", "-jar", "target/java-oort.jar",
		"--secret", secret, "--observe", observe, "--cloud", join, "--timeout", strconv.Itoa(timeout*1000))
}
