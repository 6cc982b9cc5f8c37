package filewatch

import (
	"errors"
	"os"
	"path/filepath"
)

// Replace writes a file that only its owner can read. Readers see the former contents or the new ones, even after a
// power failure, and never a part.
func Replace(path string, contents []byte) error {
	draft, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*")
	if err != nil {
		return err
	}
	_, err = draft.Write(contents)
	if err = errors.Join(err, draft.Sync(), draft.Close()); err == nil {
		err = os.Rename(draft.Name(), path)
	}
	if err != nil {
		os.Remove(draft.Name())
		return err
	}
	if dir, err := os.Open(filepath.Dir(path)); err == nil {
		_ = dir.Sync() // Some file systems cannot sync a directory.
		dir.Close()
	}
	return nil
}
