//go:build !linux

package engine

import (
	"os"
	"path/filepath"
)

// withShortPath calls use with another path of a folder. That of a socket may have only about 100 bytes.
func withShortPath[T any](folder string, use func(string) (T, error)) (none T, err error) {
	if folder, err = filepath.Abs(folder); err != nil {
		return none, err
	}
	temporary, err := os.MkdirTemp("", "")
	if err != nil {
		return none, err
	}
	defer os.RemoveAll(temporary)
	link := filepath.Join(temporary, "l")
	if err := os.Symlink(folder, link); err != nil {
		return none, err
	}
	return use(link)
}
