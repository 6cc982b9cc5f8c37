package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"time"
)

// File is a backup that has been read to its end, and is whole.
type File struct {
	Summary
	contents contents
	file     *os.File
	path     string // empty for the copy of a stream
}

// Check reads a backup to its end, and says what it holds.
func Check(r io.Reader, progress Progress) (Summary, error) {
	h, t, err := check(r, progress)
	return h.summary(t), err
}

func check(r io.Reader, progress Progress) (h header, t tally, err error) {
	err = decode(r, func(c contents) error {
		h = c.header
		t, err = c.count(progress, "checking", func(record) error { return nil })
		return err
	})
	return h, t, err
}

// Open checks a backup in a regular file. The caller closes the result.
func Open(ctx context.Context, path string, progress Progress) (*File, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { f.Close() })()
	checked, err := checkInto(f, f, progress)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, cmp.Or(ctx.Err(), err))
	}
	checked.path = path
	return checked, nil
}

// OpenOrPartial is Open, but for a backup that is cut it takes the newest whole partial file beside it, and tells notify. A command
// leaves these two if it is killed while it copies the partial file into place. The temporary folder does not count, because
// other users can write there.
func OpenOrPartial(ctx context.Context, path string, progress Progress, notify func(sentence string)) (*File, error) {
	f, failure := Open(ctx, path, progress)
	if !errors.Is(failure, errChanged) && !errors.Is(failure, errNoBackup) {
		return f, failure
	}
	target, _, err := findReplaceable(path)
	if err != nil { // The file has never been a backup.
		return nil, failure
	}
	newest, made := "", time.Time{}
	for _, partial := range findPartialsIn(filepath.Dir(target), target) {
		if s, err := checkFile(partial, progress); err == nil && s.Made.After(made) {
			newest, made = partial, s.Made
		}
	}
	if newest == "" {
		return nil, failure
	}
	if f, err = Open(ctx, newest, progress); err != nil {
		return nil, err
	}
	notify(fmt.Sprintf("%s is not whole, so this command takes %s, which an interrupted backup has left. "+
		"Copy that file over the backup, because later backups remove it.", path, newest))
	f.path = path // A restore derives a name from it, which must not be that of a partial file.
	return f, nil
}

// Receive is Open for a stream. A restore reads its backup several times, so the stream is kept in a folder, in a file without a name.
func Receive(r io.Reader, folder string, progress Progress) (*File, error) {
	f, err := os.CreateTemp(folder, partialPrefix)
	if err != nil {
		return nil, fmt.Errorf("piped input needs a temporary file in the store's directory, or without one in TMPDIR: %w", err)
	}
	if err := os.Remove(f.Name()); err != nil {
		f.Close()
		return nil, err
	}
	return checkInto(f, io.TeeReader(r, f), progress)
}

// checkInto checks a backup that is in f when r has been read. It closes f if that fails.
func checkInto(f *os.File, r io.Reader, progress Progress) (*File, error) {
	h, t, err := check(r, progress)
	if err != nil {
		f.Close()
		return nil, err
	}
	// Each reading compares the checksum again, in case the file has changed.
	each := func(visit func(record) error) error {
		return decode(io.NewSectionReader(f, 0, math.MaxInt64), func(c contents) error {
			if !c.Made.Equal(h.Made) {
				return errChanged
			}
			return c.each(visit)
		})
	}
	return &File{Summary: h.summary(t), contents: contents{h, each}, file: f}, nil
}

// Close closes the file.
func (f *File) Close() error { return f.file.Close() }
