//go:build e2e && full

package store

import (
	"os/exec"
	"testing"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/test/storetest"
)

// The steps are those that docs/reference/store.md gives for damaged nodes.
func TestRestoreOfThreeNodesFromOneDirectory(t *testing.T) {
	nodes := startNodes(t, t.TempDir(), t.TempDir(), t.TempDir())
	backup := t.TempDir()
	appendOne := func(data string) (r store.Record) {
		t.Run("a comet appends "+data, func(t *testing.T) { r = storetest.Append(t, connect(t, nodes, "former"), "/a", data) })
		healthy(t, nodes...)
		return r
	}
	restart := func(dirs ...string) {
		for _, n := range nodes {
			n.Kill()
		}
		for i, n := range nodes {
			n.dir = dirs[i]
			n.start(t)
		}
		healthy(t, nodes...)
	}
	kept := appendOne("kept")
	nodes[0].Kill()
	must(t, exec.CommandContext(t.Context(), "cp", "-a", nodes[0].dir+"/.", backup).Run())
	nodes[0].start(t)
	lost := appendOne("lost")

	restart(backup, t.TempDir(), t.TempDir())
	runCommand(t, "store-restore", "nats://"+nodes[1].addr)
	restart(nodes[0].dir, nodes[1].dir, nodes[2].dir)
	added := appendOne("added")
	if added.Position <= lost.Position {
		t.Errorf("the position %d follows %d", added.Position, lost.Position)
	}
	storetest.Same(t, "the log", storetest.ReadAll(t, connect(t, nodes, "former"), kept.Position-1, "/a"), []store.Record{kept, added})
}
