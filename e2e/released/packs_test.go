//go:build e2e

package released

import (
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/releases"
)

const lastWithoutPacks = "0.10.0"

// A log is packed only when no program of 0.10.0 uses it, and from then on those programs refuse it.
func TestReleaseWithoutPacksNeverUsesThem(t *testing.T) {
	t.Parallel()
	const unknownLayout = `has version "3", and this release knows none above 2; run the release that made it`
	old := release{recorded[slices.IndexFunc(recorded, func(r releases.Release) bool { return r.Version == lastWithoutPacks })]}.programs(t)
	next, env := current(t), newClusterWithAPI(t).Env()
	startNode := func(p programs, dir string) (node *server, url string) {
		node = launchWithEnv(t, env, p, "comet", "store", "--store-dir", dir)
		return node, "nats://" + node.listen
	}
	startComet := func(p programs, url string) *server {
		return launchWithEnv(t, env, p, "comet", "serve", storeFlags("--store", url)...)
	}
	expect := func(wantStatus int, want string, p programs, args ...string) {
		t.Helper()
		command := proc.Start(t, proc.Spec{Name: p.version + " " + args[0], Path: p.path("comet"), Args: args, Env: env})
		if status := command.Wait(proc.Patience); status != wantStatus || !strings.Contains(command.Log(), want) {
			t.Fatalf("%s: got exit status %d and %q, want %d and %q", command.Name, status, command.Log(), wantStatus, want)
		}
	}
	backup, packedDir := filepath.Join(t.TempDir(), "backup"), t.TempDir()

	// A new comet creates a log in an old store.
	_, first := startNode(old, t.TempDir())
	comet := startComet(next, first)
	stored := comet.publish(t, "in an old store")
	expect(0, "packed:     no", next, "store-backup", first, backup)

	// The first move is from an old node, and the second has an old comet as its only obstacle. That comet cannot follow a move.
	_, second := startNode(next, t.TempDir())
	expect(0, "packed:     no", next, "store-move", first, second)
	oldComet := startComet(old, second)
	stored = readAndAppend(t, oldComet, stored, "after the first move")
	_, third := startNode(next, t.TempDir())
	expect(0, "packed:     no", next, "store-move", second, third)
	oldComet.stop(t)
	oldComet = startComet(old, third)
	stored = readAndAppend(t, oldComet, stored, "after the second move")
	comet.awaitHistory(t, "", stored)

	oldComet.stop(t)
	packedNode, packed := startNode(next, packedDir)
	expect(0, "packed:     yes", next, "store-move", third, packed)
	stored = readAndAppend(t, comet, stored, "in packs")

	oldComet = startComet(old, packed)
	proc.Until(t, proc.Patience, "the old comet says why it has no store", func() error {
		if want := strings.ReplaceAll(unknownLayout, `"`, `\"`); !strings.Contains(oldComet.Log(), want) {
			return fmt.Errorf("its log lacks %s", want)
		}
		return nil
	})
	if got, err := oldComet.apiRequest(http.MethodPost, "publish", `{"channel":"/durable/orders","data":"old"}`).send(t); err == nil {
		t.Errorf("a publish at the old comet: got %s, want an error", got)
	}
	oldComet.stop(t)

	expect(0, "packed:     yes", next, "store-backup", packed, backup)
	expect(1, unknownLayout, old, "store-check", backup)

	packedNode.stop(t)
	expect(1, "with a packed log that needs Halley 0.11.0 or later", old, "store", "--listen", packedNode.listen, "--store-dir", packedDir)

	// The refusals have changed nothing.
	_, packed = startNode(next, packedDir)
	readAndAppend(t, startComet(next, packed), stored, "after the refusals")
}
