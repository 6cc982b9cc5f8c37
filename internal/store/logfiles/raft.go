package logfiles

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// CheckRaftGroup looks for damaged bytes in the log and the snapshots of a Raft group, while NATS is stopped. At such
// bytes, NATS would forget what the node has confirmed, or not start. Entries that are merely missing, it gets from the leader.
func CheckRaftGroup(dir string) ([]Flaw, error) {
	flaws, err := Open(dir, true).Check()
	if err != nil {
		return nil, err
	}
	flaws = slices.DeleteFunc(flaws, func(f Flaw) bool { return f.kind != damagedBytes })
	snapshots, _ := fs.Glob(os.DirFS(dir), "snapshots/snap.*[0-9]") // fails only for a bad pattern
	for _, name := range snapshots {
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
