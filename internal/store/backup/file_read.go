package backup

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/klauspost/compress/zstd"
)

// The limits of a file's fields are above those of NATS.
const (
	maxHeaderText = 1 << 20
	maxSubject    = 60_000
	maxRecordPart = 32 << 20
)

var (
	errNoBackup = errors.New("the file is not a backup of the store")
	errChanged  = errors.New("the file is cut or changed")
)

// File is a backup that has been read to its end, and is whole.
type File struct {
	Summary
	contents contents
	file     *os.File
}

// Open checks a backup. The caller closes the result.
func Open(ctx context.Context, path string, progress Progress) (*File, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() { // opening a pipe would wait for its writer
		return nil, fmt.Errorf("%s is not a regular file, so it is no backup", path)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { f.Close() })()
	checked, err := check(f, progress)
	if err != nil {
		f.Close()
		return nil, fmt.Errorf("%s: %w", path, cmp.Or(ctx.Err(), err))
	}
	return checked, nil
}

// Close closes the file.
func (f *File) Close() error { return f.file.Close() }

func check(f *os.File, progress Progress) (*File, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	c, err := decode(f, info.Size())
	if err != nil {
		return nil, err
	}
	t, err := c.count(progress, "checking", func(record) error { return nil })
	return &File{c.summary(t), c, f}, err
}

// decode returns the contents of a file. Its checksum is compared now, and again after each reading of the records, in case
// the file changes in between.
func decode(file io.ReaderAt, size int64) (c contents, err error) {
	line := make([]byte, len(firstLine))
	if n, err := file.ReadAt(line, 0); n < len(line) && err != io.EOF {
		return c, err
	} else if n < len(line) || !bytes.HasPrefix(line, []byte(magic)) {
		return c, errNoBackup
	} else if string(line) != firstLine {
		return c, errors.New("the file has a format that this release does not know; use the release that made it")
	}
	want := make([]byte, sha256.Size)
	if _, err := file.ReadAt(want, max(0, size-sha256.Size)); err != nil && err != io.EOF {
		return c, err
	}
	read := func(parse func(*fieldReader) error) error {
		sum := sha256.New()
		summed := io.TeeReader(io.NewSectionReader(file, 0, max(0, size-sha256.Size)), sum)
		_, _ = io.CopyN(io.Discard, summed, int64(len(firstLine))) // the checksum shows a failure
		unpacked, err := zstd.NewReader(summed, zstd.WithDecoderMaxWindow(window), zstd.WithDecoderConcurrency(1))
		if err != nil {
			return err
		}
		defer unpacked.Close()
		err = parse(&fieldReader{in: bufio.NewReader(unpacked)})
		if _, unreadable := io.Copy(io.Discard, summed); unreadable != nil {
			return unreadable
		} else if !bytes.Equal(sum.Sum(nil), want) {
			return errChanged
		}
		return err
	}
	c.each = func(visit func(record) error) error {
		return read(func(in *fieldReader) error {
			in.field(nil, maxHeaderText)
			return in.records(c.First-1, c.Last, visit)
		})
	}
	err = read(func(in *fieldReader) error {
		text := in.field(nil, maxHeaderText)
		if err := cmp.Or(in.err, json.Unmarshal(text, &c.header)); err != nil {
			return fmt.Errorf("%w: %v", errChanged, err)
		}
		return c.check()
	})
	return c, err
}

// fieldReader reads the unpacked part of a file, or what a node has packed. After an error, it returns zeros.
type fieldReader struct {
	in interface {
		io.Reader
		io.ByteReader
	}
	err error
}

func (f *fieldReader) number() (n uint64) {
	if f.err == nil {
		n, f.err = binary.ReadUvarint(f.in)
	}
	return n
}

// field reuses a buffer.
func (f *fieldReader) field(buffer []byte, limit uint64) []byte {
	size := f.number()
	if f.err == nil && size > limit {
		f.err = fmt.Errorf("a field has %d bytes", size)
	}
	if f.err != nil {
		return nil
	}
	buffer = slices.Grow(buffer[:0], int(size))[:size]
	_, f.err = io.ReadFull(f.in, buffer)
	return buffer
}

// records passes on the records, which lie above after and not above last.
func (f *fieldReader) records(after, last uint64, visit func(record) error) error {
	for r := (record{sequence: after}); ; {
		rise := f.number()
		if f.err == nil && rise == 0 {
			return nil
		}
		r.time = int64(f.number())
		r.subject, r.header, r.message = f.field(r.subject, maxSubject), f.field(r.header, maxRecordPart), f.field(r.message, maxRecordPart)
		hasValidHeader := len(r.header) == 0 || bytes.HasSuffix(r.header, []byte("\r\n\r\n"))
		if f.err == nil && (rise > last-r.sequence || len(r.subject) == 0 || !hasValidHeader) {
			f.err = errors.New("a record is impossible")
		}
		if f.err != nil {
			return fmt.Errorf("%w: %v", errChanged, f.err)
		}
		r.sequence += rise
		if err := visit(r); err != nil {
			return err
		}
	}
}
