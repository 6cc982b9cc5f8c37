//go:build e2e

package released

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// A store fixture has the directory that a release's comet wrote, and the messages that the comet confirmed.
const (
	storeDir     = "dir"
	messagesFile = "messages.json"
)

// storeWriter has a release's programs fill a store directory, and returns the messages in it.
type storeWriter func(t *testing.T, p programs, dir string) []storedMessage

func TestStoreAfterAShutdown(t *testing.T) {
	t.Parallel()
	testStores(t, firstWithStore, "store-stopped", writeAndStop)
}

// After a crash, the store has to rebuild its index from the log.
func TestStoreAfterACrash(t *testing.T) {
	t.Parallel()
	testStores(t, firstWithStore, "store-killed", func(t *testing.T, p programs, dir string) []storedMessage {
		comet := launchWithStore(t, p, dir)
		defer comet.Kill()
		return comet.publish(t, "before the crash")
	})
}

// In a restored store, the positions jump between the backup's messages and later ones.
func TestStoreAfterARestore(t *testing.T) {
	t.Parallel()
	testStores(t, firstWithRestore, "store-restored", func(t *testing.T, p programs, dir string) []storedMessage {
		backup := writeAndStop(t, p, dir)
		p.run(t, "comet", "store-restore", dir)
		comet := launchWithStore(t, p, dir)
		defer comet.stop(t)
		return append(backup, comet.publish(t, "after the restore")...)
	})
}

func writeAndStop(t *testing.T, p programs, dir string) []storedMessage {
	comet := launchWithStore(t, p, dir)
	defer comet.stop(t)
	return comet.publish(t, "before the shutdown")
}

func launchWithStore(t *testing.T, p programs, dir string) *server {
	t.Helper()
	return launch(t, newClusterWithAPI(t), p, "comet", "serve", append(storeFlags("--store-dir", dir), "--name", "a")...)
}

// testStores opens a copy of each release's store, first in a comet and then in a store node. Both must return the
// stored messages at their positions, and append new ones after them.
func testStores(t *testing.T, first, name string, write storeWriter) {
	forEachRelease(t, first, func(t *testing.T, r release) {
		fixture := r.fixture(t, name, func(path string) { recordStore(t, r.programs(t), write, path) })
		var stored []storedMessage
		readJSON(t, filepath.Join(fixture, messagesFile), &stored)
		dir := t.TempDir()
		must(t, os.CopyFS(dir, os.DirFS(filepath.Join(fixture, storeDir))))

		comet := launchWithStore(t, current(t), dir)
		stored = readAndAppend(t, comet, stored, "in a comet")
		comet.stop(t)

		c := newClusterWithAPI(t)
		node := launch(t, c, current(t), "comet", "store", "--store-dir", dir)
		comet = launch(t, c, current(t), "comet", "serve", storeFlags("--store", "nats://"+node.listen)...)
		readAndAppend(t, comet, stored, "in a store node")
	})
}

// readAndAppend checks the history, publishes further messages and returns all of them.
func readAndAppend(t *testing.T, comet *server, stored []storedMessage, key string) []storedMessage {
	t.Helper()
	comet.awaitHistory(t, "", stored)
	added := comet.publish(t, key)
	// A client that had read everything before the upgrade continues without a gap.
	comet.awaitHistory(t, stored[len(stored)-1].Position, added)
	return slices.Concat(stored, added)
}

func recordStore(t *testing.T, p programs, write storeWriter, fixture string) {
	t.Helper()
	dir := t.TempDir()
	messages := write(t, p, dir)
	must(t, os.RemoveAll(filepath.Join(dir, "halley-socket"))) // a comet that was killed leaves it, and git cannot hold a socket
	must(t, os.CopyFS(filepath.Join(fixture, storeDir), os.DirFS(dir)))
	writeJSON(t, filepath.Join(fixture, messagesFile), messages)
}

func readJSON(t *testing.T, path string, value any) {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	must(t, json.Unmarshal(text, value))
}

func writeJSON(t *testing.T, path string, value any) {
	t.Helper()
	text, err := json.MarshalIndent(value, "", "  ")
	must(t, err)
	must(t, os.WriteFile(path, append(text, '\n'), 0o644))
}
