package cli

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/halleycomet/halley/internal/invalid"
)

// checkFiles reports files of settings that cannot be read, or not be created.
func (s *Settings) checkFiles() error {
	var errs []error
	for _, set := range s.list {
		if set.unreadable || set.from.label == "" {
			continue
		}
		if path := set.get(); set.creates && path != "" {
			if err := checkDir(filepath.Dir(path)); err != nil {
				errs = append(errs, mistakeAt(set.positionOf(0), set.name, err))
			}
		}
		if !set.file {
			continue
		}
		paths := []string{set.get()}
		if set.isList {
			paths = splitList(set.get())
		}
		for i, path := range paths {
			if path == "" {
				continue
			}
			if err := checkReadable(path); err != nil {
				errs = append(errs, mistakeAt(set.positionOf(i+1), set.name, invalid.Entry(i+1, err)))
				set.unreadable = true // suppress follow-up errors
			}
		}
	}
	return errors.Join(errs...)
}

// checkDir reports why no file can be created in a directory, as far as os.Stat can tell.
func checkDir(path string) error {
	info, err := os.Stat(path)
	if err == nil && !info.IsDir() {
		err = fmt.Errorf("%s is not a directory", path)
	}
	return err
}

// checkReadable reports why a file cannot be read. It reads one byte, since a file that can be opened is
// not always readable.
func checkReadable(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() {
		return fmt.Errorf("%s is not a regular file", path)
	}
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	if _, err := file.Read(make([]byte, 1)); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}
