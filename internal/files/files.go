// Package files reads, watches and replaces the small files that a program depends on: certificates, keys, rules and settings.
//
// # Text
//
// Editors and shells save files in UTF-8, or in UTF-16 that begins with a byte order mark. Both become plain UTF-8. Nothing is
// guessed: [Text] refuses other encodings and says where.
//
// # Changes
//
// A [Watcher] compares the contents of its files at intervals instead of relying on events or timestamps. This works on every file
// system, and for files replaced through symbolic links, as Kubernetes does with secrets.
//
// Files that belong together, such as a certificate and its key, are written one after the other. So contents that cannot be used
// count as a failure only if they are unchanged at the next look. Until there are usable ones, the previous contents stay in use.
//
// # PEM
//
// [ParsePEM] reads all blocks of a file, or says where it is damaged. Package pem silently skips a block that it does not understand,
// which turns a chain into a lone certificate. No error quotes the file, since it may hold a private key.
//
// Blocks may be indented, follow a byte order mark, or begin on the line on which the previous one ends: that is what cat makes of
// several files. Text between blocks is allowed, as OpenSSL writes it. Lines that begin with # are comments, so a block can be commented out.
//
// # Goroutines and locks
//
// The package has neither. [Watcher.Run] blocks its caller.
package files

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// maxSize limits the size of a file, in bytes.
const maxSize = 4 << 20

// Read reads a file as UTF-8 (see [Decode]). It must be a regular file of at most 4 MiB,
// since reading a device or a pipe might never end.
func Read(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s: is not a regular file", path)
	}
	data, err := ReadBytes(path)
	return Decode(data), err
}

// ReadBytes reads a file of at most 4 MiB without converting it. It also accepts a pipe or a device, so it can block.
func ReadBytes(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(file, maxSize+1))
	if err != nil {
		return nil, err
	}
	if len(data) > maxSize {
		return nil, fmt.Errorf("%s: is larger than %d MiB", path, maxSize>>20)
	}
	return data, nil
}

// ReplaceOptions say how [Replace] writes. With the zero value, only the owner can read the file, and it survives a power failure.
type ReplaceOptions struct {
	// Mode replaces the permissions 0600, whatever the umask.
	Mode fs.FileMode
	// SkipsSync is for a file that is of no use after a power failure.
	SkipsSync bool
	// NeedsFolderSync makes it an error if the folder cannot be synced, as on some file systems.
	NeedsFolderSync bool
	// DraftName replaces the random name of the temporary file, so that crashes leave at most one. The folder must have only one writer.
	DraftName string
}

// Replace writes a temporary file beside path, and renames it. Readers see the former contents or the new ones, and never a part.
// A symbolic link at path is replaced, not followed.
func Replace(path string, contents []byte, o ReplaceOptions) error {
	draft, err := o.createDraft(path)
	if err != nil {
		return err
	}
	_, err = draft.Write(contents)
	if o.Mode != 0 {
		err = errors.Join(err, draft.Chmod(o.Mode))
	}
	if !o.SkipsSync {
		err = errors.Join(err, draft.Sync())
	}
	if err = errors.Join(err, draft.Close()); err == nil {
		err = os.Rename(draft.Name(), path)
	}
	if err != nil {
		os.Remove(draft.Name())
		return err
	}
	if !o.SkipsSync {
		if err := Sync(filepath.Dir(path)); o.NeedsFolderSync {
			return err
		}
	}
	return nil
}

// CheckReplaceable reports why [Replace] could not begin to write path. It leaves an existing file alone.
func CheckReplaceable(path string) error {
	draft, err := ReplaceOptions{}.createDraft(path)
	if err != nil {
		return err
	}
	return errors.Join(draft.Close(), os.Remove(draft.Name()))
}

func (o ReplaceOptions) createDraft(path string) (*os.File, error) {
	if o.DraftName != "" {
		return os.OpenFile(filepath.Join(filepath.Dir(path), o.DraftName), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	}
	return os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*")
}

// Sync syncs a file or a folder, unless it is gone.
func Sync(path string) error {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
