package peer

import (
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

// ReadPage opens a page in a Chromium with these flags. The text of each item that appears in its lists goes to onItem.
// What can be sent to the process stands in testdata/clients/browser/read.mjs.
func ReadPage(tb testing.TB, url string, onItem func(string), flags ...string) *proc.Process {
	tb.Helper()
	return browse(tb, "read.mjs", onItem, append([]string{url}, flags...)...)
}

// React returns the folder with React, Vite and TypeScript, and the application that they build.
func React(tb testing.TB) string {
	tb.Helper()
	return dir(tb, "react")
}
