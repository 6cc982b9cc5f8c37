//go:build e2e

package packages

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// The workflow relies on the script to refuse a tag that is not the changelog's version.
func TestBuildRefusesWrongArguments(t *testing.T) {
	// The script runs from a copy, so that a failure of this test cannot replace the clone's dist/.
	dir := t.TempDir()
	if err := os.CopyFS(filepath.Join(dir, "deploy/release"), os.DirFS("../../deploy/release")); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "CHANGELOG.md"), []byte("# Changelog\n\n## 1.2.3\n\n## 1.2.2\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for arguments, want := range map[string]string{
		"--tag v1.2.2":          "needs the tag v1.2.3",
		"--tag 1.2.3":           "needs the tag v1.2.3",
		"--tag v1.2.3-rc1":      "needs the tag v1.2.3",
		"--tag":                 "usage:",
		"--native --tag v1.2.3": "usage:",
		"1.2.3":                 "usage:",
	} {
		cmd := exec.Command(filepath.Join(dir, "deploy/release/build"), strings.Fields(arguments)...)
		out, err := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() != 2 || !strings.Contains(string(out), want) {
			t.Errorf("build %s: got %v and %q; want exit status 2 and %q", arguments, err, out, want)
		}
	}
}
