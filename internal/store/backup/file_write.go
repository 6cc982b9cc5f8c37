package backup

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

const (
	partialPrefix = ".halley-backup-partial-"
	// abandonTime is how long after its last write a partial file counts as that of a command that was killed.
	abandonTime = time.Hour
)

// writeFile writes a backup that only its owner can read. The file appears when it is on the disk, and has been read back.
//
// Like cp, it follows a link, writes from start to end, and closes a file before it reads it. Mounted buckets allow no more.
func writeFile(path string, c contents, progress Progress) (s Summary, err error) {
	path, exists, err := findReplaceable(path)
	if err != nil {
		return s, err
	}
	f, err := createPartial(filepath.Dir(path), path)
	if exists && isRefusal(err) { // the file may be writable although its folder is not, as if only the file is mounted
		f, err = createPartial(os.TempDir(), path)
	}
	if err != nil {
		return s, fmt.Errorf("cannot write %s: %w", path, cmp.Or(errors.Unwrap(err), err))
	}
	chownLike(f, path)
	_, err = encode(f, c, progress)
	if err = cmp.Or(err, syncAndClose(f)); err == nil {
		s, err = checkFile(f.Name(), progress)
	}
	if err != nil {
		_ = os.Remove(f.Name()) // otherwise a later backup does that
		return s, err
	}
	return s, putInPlace(f.Name(), path, progress)
}

// findReplaceable returns the file that a path leads to. It fails unless that is missing, empty or a backup.
func findReplaceable(path string) (target string, exists bool, err error) {
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		return path, false, nil
	}
	if target, err = filepath.EvalSymlinks(path); err != nil {
		return "", false, fmt.Errorf("cannot follow the path or link %s: %w", path, err)
	}
	if info, err := os.Stat(target); err == nil && !info.Mode().IsRegular() {
		return "", false, fmt.Errorf("%s is not a regular file", path)
	}
	f, err := os.Open(target)
	if err != nil {
		return "", false, err
	}
	defer f.Close()
	start, err := io.ReadAll(io.LimitReader(f, int64(len(magic))))
	if err == nil && !strings.HasPrefix(magic, string(start)) {
		err = fmt.Errorf("%s is not a backup, so it is not replaced", path)
	}
	return target, true, err
}

// partialPrefixOf returns how the names of a backup's partial files begin.
func partialPrefixOf(path string) string {
	folder, _ := filepath.EvalSymlinks(filepath.Dir(path)) // Without its folder, the backup fails anyway.
	absolute, _ := filepath.Abs(filepath.Join(folder, filepath.Base(path)))
	sum := sha256.Sum256([]byte(absolute))
	return fmt.Sprintf("%s%x-", partialPrefix, sum[:8])
}

// findPartials returns what killed commands have written for a backup. If that is in the temporary folder, it names each file twice.
func findPartials(path string) []string {
	return append(findPartialsIn(filepath.Dir(path), path), findPartialsIn(os.TempDir(), path)...)
}

func findPartialsIn(folder, path string) (partials []string) {
	names, _ := fs.Glob(os.DirFS(folder), partialPrefixOf(path)+"*") // It fails only for a bad pattern.
	for _, name := range names {
		partials = append(partials, filepath.Join(folder, name))
	}
	return partials
}

// settlePartials deletes a backup's partial files. If a command was killed while it copied one into place, it first finishes that.
func settlePartials(path string, progress Progress) error {
	path, exists, err := findReplaceable(path)
	if err != nil || !exists {
		return err
	}
	isWhole := func(file string) bool {
		_, err := checkFile(file, progress)
		return err == nil
	}
	partials := findPartials(path)
	if i := slices.IndexFunc(partials, isWhole); i >= 0 && !isWhole(path) {
		if err := putInPlace(partials[i], path, progress); err != nil {
			return err
		}
	}
	for _, partial := range partials {
		err = errors.Join(err, os.RemoveAll(partial)) // It may be gone already.
	}
	return err
}

// createPartial also deletes the folder's abandoned files, as far as it may.
func createPartial(folder, path string) (*os.File, error) {
	entries, _ := os.ReadDir(folder)
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), partialPrefix) {
			continue
		}
		if info, err := entry.Info(); err == nil && time.Since(info.ModTime()) > abandonTime {
			_ = os.Remove(filepath.Join(folder, entry.Name()))
		}
	}
	return os.OpenFile(filepath.Join(folder, partialPrefixOf(path)+rand.Text()), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
}

func checkFile(path string, progress Progress) (Summary, error) {
	f, err := os.Open(path)
	if err != nil {
		return Summary{}, err
	}
	defer f.Close()
	return Check(f, progress)
}

// isRefusal reports whether a file system does not offer an operation here. After other errors, such as a full disk, overwriting
// the earlier backup could fail halfway.
func isRefusal(err error) bool {
	refusals := []error{fs.ErrPermission, errors.ErrUnsupported, syscall.EROFS, syscall.EXDEV, syscall.EBUSY}
	return slices.ContainsFunc(refusals, func(refusal error) bool { return errors.Is(err, refusal) })
}

// putInPlace renames a whole backup, or copies it where that is not offered.
func putInPlace(partial, path string, progress Progress) error {
	err := os.Rename(partial, path)
	if isRefusal(err) {
		if err = copyFile(partial, path); err == nil {
			_, err = checkFile(path, progress)
		}
	}
	if err != nil {
		return fmt.Errorf("%w; the new backup is in %s, so move it elsewhere", err, partial)
	}
	_ = os.Remove(partial) // it is only there after a copy, and otherwise a later backup removes it
	folder, err := os.Open(filepath.Dir(path))
	if errors.Is(err, fs.ErrPermission) { // a folder for uploads may not be readable
		return nil
	} else if err != nil {
		return err
	}
	return syncAndClose(folder)
}

func copyFile(from, to string) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()
	target, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(target, source)
	return cmp.Or(err, syncAndClose(target))
}

// syncAndClose accepts a file system that cannot sync, as some network shares.
func syncAndClose(f *os.File) error {
	err := f.Sync()
	if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EINVAL) {
		err = nil
	}
	return cmp.Or(err, f.Close())
}
