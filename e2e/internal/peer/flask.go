package peer

import (
	"net"
	"path/filepath"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

// StartFlask starts testdata/clients/flask over TLS, and returns when it listens. env has the cloud's secrets.
func StartFlask(tb testing.TB, port, certificate, key, apiURL string, env []string) {
	tb.Helper()
	d := dir(tb, "flask")
	proc.Start(tb, proc.Spec{
		Name: "flask", Path: filepath.Join(d, "target", "bin", "python"), Dir: d, Env: env,
		Args: []string{"app.py", port, certificate, key, apiURL, filepath.Join(dir(tb, "node9"), "node_modules", "cometd")},
	})
	proc.Until(tb, proc.Patience, "Flask listens", func() error {
		conn, err := net.Dial("tcp", "127.0.0.1:"+port)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

// UseFlask starts the script in which users log in there and out again. Each step that it has passed goes to onLine.
func UseFlask(tb testing.TB, onLine func(string), setup string) *proc.Process {
	tb.Helper()
	return browse(tb, "rooms/flask.mjs", onLine, setup)
}
