//go:build e2e

package browser

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

// An operator gives the token to the page of the admin, drains a comet there, takes that back, and changes the level of the
// log. The admin says the same to others. When the other comet is killed, the header says so, and a drain is refused
// with a command that forces it.
func TestAdminPage(t *testing.T) {
	const token = "ein Schlüssel – a token of this test"
	c := cloud.New(t)
	comets := c.Comets(2)
	file := filepath.Join(t.TempDir(), "ports")
	b := proc.Start(t, proc.Spec{Name: "balancer", Path: proc.Program(t, "balancer"), Env: []string{"HALLEY_ADMIN_TOKEN=" + token}, Args: []string{
		"--listen", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--port-file", file,
		"--comets", "http://" + comets[0].Listen + " name=first,http://" + comets[1].Listen + " name=second-" + strings.Repeat("x", 100),
	}})
	admin := "http://" + b.Ports(file)["admin"]
	args := []string{admin, token, "first"}
	if folder := os.Getenv(screenshots); folder != "" {
		args = append(args, folder)
	}
	var done, events []string
	failed, command := "", ""
	script := peer.Operate(t, func(line string) {
		var report struct {
			Step, Failed, Command string
			Events                []string
		}
		if json.Unmarshal([]byte(line), &report) != nil {
			return
		}
		if failed = report.Failed; failed == "" {
			done = append(done, report.Step)
		}
		events = append(events, report.Events...)
		command += report.Command
		if report.Step == "level" {
			comets[1].Kill()
		}
	}, args...)
	if code := script.Wait(2 * time.Minute); code != 0 || !slices.Equal(done, []string{"seen", "drained", "undrained", "dialog", "level", "down", "refused", "done"}) {
		t.Fatalf("the script ended with %d after %q: %s\n%s", code, done, failed, script.Log())
	}
	wantEvents := []string{
		"first is back in service. Its drain has ended.",
		"first is drained. An operator has drained it. No client had to be moved.",
		"first has joined and is healthy.",
	}
	if !slices.Equal(events, wantEvents) {
		t.Errorf("the page has the events %q, want %q", events, wantEvents)
	}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, admin+"/log-level", nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer "+token)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	var level struct{ Level string }
	if err := json.NewDecoder(resp.Body).Decode(&level); err != nil || level.Level != "debug" {
		t.Errorf("the level of the log is %q, %v", level.Level, err)
	}

	if !strings.HasPrefix(command, "balancer drain --force ") {
		t.Fatalf("the refusal names the command %q, want balancer drain --force with the server", command)
	}
	drain := proc.Start(t, proc.Spec{
		Name: "drain", Path: proc.Program(t, "balancer"), Args: strings.Fields(command)[1:],
		Env: []string{"HALLEY_ADMIN=" + strings.TrimPrefix(admin, "http://"), "HALLEY_ADMIN_TOKEN=" + token},
	})
	if code := drain.Wait(proc.Patience); code != 0 {
		t.Errorf("%s ended with %d: %s", command, code, drain.Log())
	}
}
