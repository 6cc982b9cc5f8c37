package backup

import (
	"context"

	"github.com/halleycomet/halley/internal/store/natslog"
)

// Erased says how an erasure has gone. Its JSON is the command's output.
type Erased struct {
	natslog.Tally
	// FilesVerified says that no file of the store, or of the backup, has the messages any more.
	FilesVerified bool `json:"files_verified"`
	// DamagedRemoved says that the files were removed which a node had set aside as damaged.
	DamagedRemoved bool `json:"damaged_removed"`
	// Unmatched is for the command to fill in, with [Selection.Unmatched] of all that it has searched.
	Unmatched []string `json:"unmatched"`
}

// EraseInFile replaces a backup by one without the selected messages, unless it has none. With dryRun, it only counts them.
func EraseInFile(ctx context.Context, path string, s Selection, dryRun bool, progress Progress) (r Erased, err error) {
	if r.FilesVerified = !dryRun; !dryRun {
		if err := settlePartials(path, progress); err != nil {
			return r, err
		}
	}
	f, err := Open(ctx, path, progress)
	if err != nil {
		return r, err
	}
	defer f.Close()
	defer context.AfterFunc(ctx, func() { f.Close() })()
	if r.Tally, err = f.contents.countSelected(s, progress); err == nil && r.Messages > 0 && !dryRun {
		_, err = writeFile(path, f.contents.without(s, &r.Tally), progress)
	}
	return r, err
}
