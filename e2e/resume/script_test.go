//go:build e2e

package resume

import (
	"bytes"
	"io"
	"net/http"
	"os/exec"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

func TestScriptInsideTheLibraries(t *testing.T) {
	t.Parallel()
	needLibraries(t)
	root, err := proc.Root()
	if err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{
		{"comet/js/build.mjs", "--check"},
		{"testdata/clients/resume/halley.test.js"},
		{"testdata/clients/resume/callbacks.test.js"},
		{"testdata/clients/resume/habits.test.js"},
		{"testdata/clients/resume/session.test.js"},
		{"testdata/clients/resume/channels.test.js"},
		{"testdata/clients/resume/events.test.js"},
		{"testdata/clients/resume/arguments.test.js"},
		{"testdata/clients/resume/package.test.mjs"},
	} {
		cmd := exec.CommandContext(t.Context(), "node", args...)
		cmd.Dir = root
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", args[0], err, out)
		}
	}
}

// Any page may load the script, also as a module, for which it sends its origin.
func TestScriptThroughTheBalancer(t *testing.T) {
	t.Parallel()
	c := cloud.New(t)
	c.Comet("comet")
	b := c.Balancer("balancer", "--origins", "https://app.example")
	tag := ""
	for _, want := range []struct {
		method string
		status int
	}{{http.MethodGet, http.StatusOK}, {http.MethodGet, http.StatusNotModified}, {http.MethodHead, http.StatusOK}} {
		req, _ := http.NewRequestWithContext(t.Context(), want.method, b.URL()+"/halley.js", nil)
		req.Header.Set("Origin", "https://elsewhere.example")
		if want.status == http.StatusNotModified {
			req.Header.Set("If-None-Match", tag)
		}
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(res.Body)
		res.Body.Close()
		if err != nil || res.StatusCode != want.status || res.Header.Get("Access-Control-Allow-Origin") != "*" ||
			bytes.Contains(body, []byte("exports.resume")) != (tag == "") {
			t.Fatalf("%+v: %v, %s, %v, %d bytes", want, err, res.Status, res.Header, len(body))
		}
		tag = res.Header.Get("ETag")
	}
}
