//go:build e2e

package pages

import (
	"strings"
	"testing"
)

// The manual's hook renders on a server, also with a relative URL, which only a browser can resolve.
func TestUseRoomOnAServer(t *testing.T) {
	t.Parallel()
	guide := open(t, "application.md", "27")
	buildApp(guide, "")
	app := &application{page: guide}
	if html := app.succeeds("node render.js"); !strings.Contains(html, "<p>connecting</p>") {
		t.Errorf("the server has rendered %q", html)
	}
}
