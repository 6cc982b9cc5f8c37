package engine

import (
	"os"
	"path/filepath"
)

// damagedDir holds a folder for each time that damage was found, with a report and the files as they were.
const damagedDir = "damaged"

// Damaged reports whether the node has found damage in its files. That lasts, also across restarts, until the operator
// removes the folder "damaged" from the directory.
func (e *Engine) Damaged() bool {
	found, _ := os.ReadDir(filepath.Join(e.cfg.Dir, damagedDir))
	return len(found) > 0
}
