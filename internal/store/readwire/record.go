package readwire

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
)

// The limits of a record's parts are above those of NATS.
const (
	MaxSubject = 60_000
	MaxPart    = 32 << 20
)

// ErrMalformed means that packed records are cut or impossible.
var ErrMalformed = errors.New("the records are malformed")

// Record is a message of a stream.
type Record struct {
	Sequence uint64
	// Time is in nanoseconds since 1970.
	Time                     int64
	Subject, Header, Message []byte
}

// AppendRecord packs a record that follows the sequence number previous: by how much its own rises, its time, and each of its
// parts with its length. All numbers are unsigned varints, and a zero follows the last record. The files of backups have
// this form too, so it must not change.
func AppendRecord(data []byte, previous uint64, r Record) []byte {
	data = binary.AppendUvarint(binary.AppendUvarint(data, r.Sequence-previous), uint64(r.Time))
	for _, part := range [...][]byte{r.Subject, r.Header, r.Message} {
		data = append(binary.AppendUvarint(data, uint64(len(part))), part...)
	}
	return data
}

// Unpacker reads packed records. After an error, it reads nothing more.
type Unpacker struct {
	In interface {
		io.Reader
		io.ByteReader
	}
	err error
}

func (u *Unpacker) number() (n uint64) {
	if u.err == nil {
		n, u.err = binary.ReadUvarint(u.In)
	}
	return n
}

// Field reads a length, and as many bytes into a buffer, which it enlarges if need be. It returns nil after an error.
func (u *Unpacker) Field(buffer []byte, limit uint64) []byte {
	size := u.number()
	if u.err == nil && size > limit {
		u.err = fmt.Errorf("a field has %d bytes", size)
	}
	if u.err != nil {
		return nil
	}
	buffer = slices.Grow(buffer[:0], int(size))[:size]
	if _, u.err = io.ReadFull(u.In, buffer); u.err != nil {
		return nil
	}
	return buffer
}

// Records passes on the records, which must lie above after and not above last. Their bytes are valid during that call.
func (u *Unpacker) Records(after, last uint64, visit func(Record) error) error {
	for r := (Record{Sequence: after}); ; {
		rise := u.number()
		if u.err == nil && rise == 0 {
			return nil
		}
		r.Time = int64(u.number())
		r.Subject, r.Header, r.Message = u.Field(r.Subject, MaxSubject), u.Field(r.Header, MaxPart), u.Field(r.Message, MaxPart)
		hasValidHeader := len(r.Header) == 0 || bytes.HasSuffix(r.Header, []byte("\r\n\r\n"))
		if u.err == nil && (rise > last-r.Sequence || len(r.Subject) == 0 || !hasValidHeader) {
			u.err = errors.New("a record is impossible")
		}
		if u.err != nil {
			return fmt.Errorf("%w: %v", ErrMalformed, u.err)
		}
		r.Sequence += rise
		if err := visit(r); err != nil {
			return err
		}
	}
}
