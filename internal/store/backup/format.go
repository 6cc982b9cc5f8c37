package backup

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"

	"github.com/halleycomet/halley/internal/store/natslog"
)

const (
	magic     = "halley-backup "
	firstLine = magic + "1\n"
	// window is the memory that the compression needs for reading.
	window = 4 << 20
	// maxHeaderText is above what NATS allows for metadata.
	maxHeaderText = 1 << 20
)

var (
	errNoBackup = errors.New("the file is not a backup of the store")
	errChanged  = errors.New("the file is cut or changed")
)

// encode writes a backup from start to end.
func encode(w io.Writer, c contents, progress Progress) (tally, error) {
	sum := sha256.New()
	summed := io.MultiWriter(w, sum)
	if _, err := io.WriteString(summed, firstLine); err != nil {
		return tally{}, err
	}
	out, err := zstd.NewWriter(summed, zstd.WithWindowSize(window), zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest))
	if err != nil {
		return tally{}, err
	}
	text, err := json.Marshal(c.header)
	if err != nil {
		return tally{}, err
	}
	data, previous := append(binary.AppendUvarint(nil, uint64(len(text))), text...), c.First-1
	t, err := c.count(progress, "copying", func(r record) error {
		data = natslog.AppendRecord(data, previous, r)
		_, err := out.Write(data)
		data, previous = data[:0], r.Sequence
		return err
	})
	if err != nil {
		return t, err
	}
	_, err = out.Write(append(data, 0))
	if err := cmp.Or(err, out.Close()); err != nil {
		return t, err
	}
	_, err = w.Write(sum.Sum(nil))
	return t, err
}

// decode reads a backup from start to end, and passes its contents to use, which can go through the records once. A wrong
// checksum outranks other errors, because it explains them.
func decode(r io.Reader, use func(contents) error) error {
	in := bufio.NewReaderSize(r, 64<<10)
	switch line, err := in.Peek(len(firstLine)); {
	case err != nil && err != io.EOF:
		return err
	case err != nil || !bytes.HasPrefix(line, []byte(magic)):
		return errNoBackup
	case string(line) != firstLine:
		return errors.New("the file has a format that this release does not know; use the release that made it")
	}
	sum, body := sha256.New(), &bodyReader{in: in}
	summed := io.TeeReader(body, sum)
	_, _ = io.CopyN(io.Discard, summed, int64(len(firstLine))) // the checksum shows a failure
	decompressed, err := zstd.NewReader(summed, zstd.WithDecoderMaxWindow(window), zstd.WithDecoderConcurrency(1))
	if err != nil {
		return err
	}
	defer decompressed.Close()
	finish := func(failure error) error {
		_, _ = io.Copy(io.Discard, summed) // body has the error
		if !errors.Is(body.err, io.EOF) {
			return body.err
		} else if stated, _ := in.Peek(in.Buffered()); !bytes.Equal(stated, sum.Sum(nil)) {
			return errChanged
		}
		return failure
	}

	var c contents
	fields := natslog.RecordDecoder{In: bufio.NewReader(decompressed)}
	if err := json.Unmarshal(fields.Field(nil, maxHeaderText), &c.header); err != nil {
		return finish(fmt.Errorf("%w: %v", errChanged, err))
	} else if err := c.check(); err != nil {
		return finish(err)
	}
	c.each = func(visit func(record) error) error {
		err := fields.Records(c.First-1, c.Last, visit)
		if errors.Is(err, natslog.ErrMalformedRecords) {
			return finish(fmt.Errorf("%w: %v", errChanged, err))
		} else if err != nil {
			return err
		}
		return finish(nil)
	}
	return use(c)
}

// bodyReader reads a backup without its checksum, which then stays in the buffer. Its first error lasts.
type bodyReader struct {
	in  *bufio.Reader
	err error
}

func (b *bodyReader) Read(p []byte) (int, error) {
	if b.err == nil {
		_, b.err = b.in.Peek(sha256.Size + 1)
	}
	if b.err != nil {
		return 0, b.err
	}
	return b.in.Read(p[:min(len(p), b.in.Buffered()-sha256.Size)])
}
