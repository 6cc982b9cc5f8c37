//go:build e2e

package chaos

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

// guardedService takes credentials in Bayeux messages, and lets only its backend publish.
type guardedService struct {
	survivor, victim server // These exchange messages.
	outsider         server // This one is split from them.
	flags            []string
	// command returns the backend's command, given the Bayeux URL of the clients.
	command func(url string) string
}

func (s guardedService) check(t *testing.T) {
	start := func(t *testing.T, second server, filter string, args ...string) *run {
		url := cloud.New(t).StaticBalancer("balancer", []string{s.survivor.url, second.url}, "--slow-start", "0").URL()
		common := []string{"--publish-with", filter + s.command(url), "--transport", "mixed", "--settle", lastWait, "--late", "10s"}
		return begin(t, url, slices.Concat(common, s.flags, args)...)
	}
	t.Run("every tenth message is lost", func(t *testing.T) {
		r := start(t, s.victim, "sed -u 0~10d | ", "--expect", "missed=0").reportWithStatus(t, 1)
		if want := int64(published / 10 * clients / r.Rooms); r.Total.Missed != want || r.Total.Doubled+r.Stray != 0 || r.CommandError != "" {
			t.Errorf("got %+v, %d stray and the error %q, want only %d missed", r.Total.Deliveries, r.Stray, r.CommandError, want)
		}
	})
	t.Run("the cluster is split", func(t *testing.T) {
		r := start(t, s.outsider, "", "--expect", "missed=0").reportWithStatus(t, 1)
		if r.Total.Missed == 0 || r.Total.Delivered == 0 || r.CommandError != "" {
			t.Errorf("got %+v and the error %q, want deliveries on one side only", r.Total.Deliveries, r.CommandError)
		}
	})
	t.Run("a server is killed", func(t *testing.T) {
		r := start(t, s.victim, "", "--clients", "60", "--rate", "8", "--duration", "6s", "--at", fmt.Sprint("300ms kill -9 ", s.victim.PID()),
			"--expect", "absent=0, away=0, doubled=0, stray=0").report(t)
		if g := r.Total.Groups; len(g) != 2 || g[0].Hit == 0 || g[1].Hit == 0 {
			t.Errorf("got %+v, want clients that were hit on both transports", g)
		}
	})
}

// The rule is that of the inbox in docs/application.md.
func TestGuardedComets(t *testing.T) {
	t.Parallel()
	linked, split := cloud.New(t), cloud.New(t)
	linked.APIToken = strings.Repeat("t", 32)
	split.APIToken = linked.APIToken
	secret := linked.File("secret.txt", strings.Repeat("s", 32))
	flags := []string{"--jwt-secret-file", secret, "--rules-file", linked.File("rules.yaml", `rules: [{channel: "/inbox/{sub}", allow: [subscribe]}]`)}
	token, err := exec.CommandContext(t.Context(), proc.Program(t, "comet"), "token", "--jwt-secret-file", secret, "ann").Output()
	if err != nil {
		t.Fatal(err)
	}
	asServer := func(m *cloud.Comet) server { return server{Process: m.Process, url: "http://" + m.Listen} }
	pair := linked.Comets(2, flags...)
	guardedService{
		survivor: asServer(pair[0]), victim: asServer(pair[1]), outsider: asServer(split.Comet("outsider", flags...)),
		flags: []string{"--channel", "/inbox/ann", "--rooms", "1", "--fields", fmt.Sprintf(`{"ext":{"token":%q}}`, strings.TrimSpace(string(token)))},
		command: func(url string) string {
			return fmt.Sprintf("HALLEY_API_TOKEN=%s '%s' pub --api %s", linked.APIToken, proc.Program(t, "comet"), url)
		},
	}.check(t)
}
