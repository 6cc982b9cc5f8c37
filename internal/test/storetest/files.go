package storetest

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
)

// FilesWith returns the files below a folder that have a text. A store may be running there.
func FilesWith(dir, text string) (paths []string) {
	_ = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			if data, _ := os.ReadFile(path); bytes.Contains(data, []byte(text)) { // It may just have been deleted.
				paths = append(paths, path)
			}
		}
		return nil
	})
	return paths
}
