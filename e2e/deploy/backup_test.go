//go:build e2e

package deploy

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// blockOf returns the fenced block of a reference page that has a text.
func blockOf(t *testing.T, page, text string) string {
	t.Helper()
	for _, block := range regexp.MustCompile("(?s)```\\w+\n(.*?)```").FindAllStringSubmatch(read(t, "../../docs/reference/"+page), -1) {
		if strings.Contains(block[1], text) {
			return block[1]
		}
	}
	t.Fatalf("%s has no block with %q", page, text)
	return ""
}

func TestNightlyBackupWithSystemd(t *testing.T) {
	t.Parallel()
	state, comet := t.TempDir(), proc.Program(t, "comet")
	service := unit(folder + "systemd/halley-backup.service")

	// The test stands in for systemd, with another directory for /var/lib.
	addr := testenv.Addr(t)
	proc.Start(t, proc.Spec{Name: "comet", Path: comet, Args: []string{"--listen", addr, "--durable-channels", "/d", "--store-dir", state + "/halley"}})
	proc.Until(t, proc.Patience, "a publish", func() error { return exec.Command(comet, "pub", "http://"+addr+"/cometd", "/d", "1").Run() })
	backups := filepath.Join(state, service.value(t, "StateDirectory"))
	must(t, os.Mkdir(backups, 0o755))
	command := strings.NewReplacer("$$", "$", "%%", "%", "/var/lib", state, "/usr/local/bin/comet", comet).Replace(service.value(t, "ExecStart"))
	run(t, "sh", "-c", command)
	files, _ := filepath.Glob(backups + "/???.backup")
	if len(files) != 1 || !strings.Contains(run(t, comet, "store-check", files[0]), "positions:") {
		t.Errorf("got the files %v, want one with messages", files)
	}
}
