package logfiles

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/halleycomet/halley/internal/files"
)

// CheckRaftGroup looks for damaged bytes in the log and the snapshots of a Raft group, while NATS is stopped. At such
// bytes, NATS would forget what the node has confirmed, or not start. Entries that are merely missing, it gets from the leader.
func CheckRaftGroup(dir string) ([]Flaw, error) {
	log := Open(dir, true)
	if err := cmp.Or(log.FinishBlanking(), log.removeTemporaryFiles()); err != nil {
		return nil, err
	}
	flaws, err := log.Check()
	if err != nil {
		return nil, err
	}
	flaws = slices.DeleteFunc(flaws, func(f Flaw) bool { return f.kind != damagedBytes })
	for _, name := range listSnapshots(dir) {
		path := filepath.Join(dir, name)
		data, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		if cutChecksum(data, filepath.Base(dir)) == nil {
			flaws = append(flaws, Flaw{damagedBytes, path, 0})
		}
	}
	return flaws, nil
}

func listSnapshots(dir string) []string {
	names, _ := fs.Glob(os.DirFS(dir), "snapshots/snap.*[0-9]") // fails only for a bad pattern
	return names
}

// HasRaftEntries reports whether the files of a Raft group have an entry up to an index, also one that NATS has dropped.
func HasRaftEntries(dir string, upTo uint64) (bool, error) {
	all, err := Open(dir, true).scan(noBlock)
	oldest := all.oldest()
	return oldest != nil && oldest.chunks[0].first <= upTo, err
}

// BlankRaftEntries overwrites the entries that a Raft group's snapshot has replaced. NATS must be stopped. It usually takes a snapshot
// when it stops, but not always, so only [HasRaftEntries] can tell which entries are gone.
func BlankRaftEntries(dir string) error {
	var newest uint64
	for _, name := range listSnapshots(dir) {
		var term, index uint64
		_, _ = fmt.Sscanf(name, "snapshots/snap.%d.%d", &term, &index) // Any other name counts as 0.
		newest = max(newest, index)
	}
	// NATS deletes single blocks, or renames their folder and deletes that in the background. The syncs keep a power failure from
	// bringing either back.
	return cmp.Or(Open(dir, true).BlankBefore(newest+1), files.Sync(filepath.Join(dir, "msgs")), RemoveAll(filepath.Join(dir, "__msgs__")))
}
