package backup

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/klauspost/compress/zstd"

	"github.com/halleycomet/halley/internal/store/readwire"
)

const (
	magic     = "halley-backup "
	firstLine = magic + "1\n"
	// window is the memory that the compression needs for reading.
	window = 4 << 20
)

// writeFile writes a backup that only its owner can read. The file appears when it is on the disk, and has been read back.
func writeFile(path string, c contents, progress Progress) (s Summary, err error) {
	if err := checkReplaceable(path); err != nil {
		return s, err
	}
	f, err := os.CreateTemp(filepath.Dir(path), ".halley-backup-partial-*")
	if err != nil {
		return s, fmt.Errorf("cannot write %s: %w", path, cmp.Or(errors.Unwrap(err), err))
	}
	defer os.Remove(f.Name())
	defer f.Close()
	if err := encode(f, c, progress); err != nil {
		return s, err
	}
	if err := f.Sync(); err != nil {
		return s, err
	}
	written, err := check(f, progress)
	if err != nil {
		return s, err
	}
	if err := os.Rename(f.Name(), path); err != nil {
		return s, err
	}
	folder, err := os.Open(filepath.Dir(path))
	if err != nil {
		return s, err
	}
	return written.Summary, errors.Join(folder.Sync(), folder.Close())
}

// checkReplaceable fails unless a path is free, or has an empty file or a backup.
func checkReplaceable(path string) error {
	info, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	} else if !info.Mode().IsRegular() {
		return fmt.Errorf("%s is not a regular file", path)
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	start, err := io.ReadAll(io.LimitReader(f, int64(len(magic))))
	if err == nil && !strings.HasPrefix(magic, string(start)) {
		return fmt.Errorf("%s is not a backup, so it is not replaced", path)
	}
	return err
}

func encode(w io.Writer, c contents, progress Progress) error {
	sum := sha256.New()
	summed := io.MultiWriter(w, sum)
	if _, err := io.WriteString(summed, firstLine); err != nil {
		return err
	}
	out, err := zstd.NewWriter(summed, zstd.WithWindowSize(window), zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest))
	if err != nil {
		return err
	}
	text, err := json.Marshal(c.header)
	if err != nil {
		return err
	}
	data, previous := append(binary.AppendUvarint(nil, uint64(len(text))), text...), c.First-1
	_, err = c.count(progress, "copying", func(r record) error {
		data = readwire.AppendRecord(data, r.sequence-previous, r.time, r.subject, r.header, r.message)
		_, err := out.Write(data)
		data, previous = data[:0], r.sequence
		return err
	})
	if err != nil {
		return err
	}
	_, err = out.Write(append(data, 0))
	if err := cmp.Or(err, out.Close()); err != nil {
		return err
	}
	_, err = w.Write(sum.Sum(nil))
	return err
}
