package natslog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
)

// This file is how a comet, or a command, asks a node of Halley's own store for records.
//
// The request is a [ReadRequest] as JSON, sent to the node's [ReadSubject]. The answer is the records as [AppendRecord] packs them,
// cut into messages of up to [PieceSize] bytes. Each has [OffsetHeader], and the last one also has a status.

// ReadSubject returns where the node of this name takes a [ReadRequest].
func ReadSubject(node string) string { return "halley-packs.read." + node }

// FormerReadSubject is where programs of 0.11.0 ask for the records of a log without packs.
func FormerReadSubject(node string) string { return "halley-read." + node }

// ReadRequest asks for the records that match a filter.
type ReadRequest struct {
	Stream string `json:"stream"`
	// Filter is a subject, whose last token may be * or >.
	Filter string `json:"filter"`
	// The records have sequence numbers above After, and not above UpTo.
	After uint64 `json:"after"`
	UpTo  uint64 `json:"up_to"`
	// The answer ends with the record that reaches one of these limits. A pack counts as its messages.
	MaxRecords int `json:"max_records"`
	MaxBytes   int `json:"max_bytes"`
	// Packed is always set, because nodes of 0.11.0 read it.
	Packed bool `json:"packed"`
}

// PieceSize is small enough that a reader on a slow link sees the answer arrive.
const PieceSize = 64 << 10

// OffsetHeader is the number of bytes that the earlier messages of a packed answer had.
const OffsetHeader = "Halley-Offset"

// ThroughHeader is a sequence number in the last message of an answer.
const ThroughHeader = "Halley-Through"

// The statuses that end an answer.
const (
	// StatusDone means that the answer has all matching records up to ThroughHeader.
	StatusDone = "204"
	// StatusLost means that the records after ReadRequest.After, up to ThroughHeader, are lost for good.
	StatusLost = "410"
	// StatusFailed means that the node cannot answer now. The header Description says why.
	StatusFailed = "500"
)

// The limits of a record's parts are above those of NATS.
const (
	MaxRecordSubject = 60_000
	MaxRecordPart    = 32 << 20
)

// ErrMalformedRecords means that packed records are cut or impossible.
var ErrMalformedRecords = errors.New("the records are malformed")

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
		r.Subject, r.Header, r.Message = u.Field(r.Subject, MaxRecordSubject), u.Field(r.Header, MaxRecordPart), u.Field(r.Message, MaxRecordPart)
		hasValidHeader := len(r.Header) == 0 || bytes.HasSuffix(r.Header, []byte("\r\n\r\n"))
		if u.err == nil && (rise > last-r.Sequence || len(r.Subject) == 0 || !hasValidHeader) {
			u.err = errors.New("a record is impossible")
		}
		if u.err != nil {
			return fmt.Errorf("%w: %v", ErrMalformedRecords, u.err)
		}
		r.Sequence += rise
		if err := visit(r); err != nil {
			return err
		}
	}
}
