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
// The request is a [ReadRequest] as JSON, sent to the node's [ReadSubject]. The answer is the records as [AppendRecord] encodes them,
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
	// Encoded is always set, because nodes of 0.11.0 otherwise send a message for each record. Its JSON name says nothing about packs.
	Encoded bool `json:"packed"`
}

// PieceSize is small enough that a reader on a slow link sees the answer arrive.
const PieceSize = 64 << 10

// OffsetHeader is the number of bytes that the earlier messages of an answer had.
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

// ErrMalformedRecords means that encoded records are cut or impossible.
var ErrMalformedRecords = errors.New("the records are malformed")

// Record is a message of a stream.
type Record struct {
	Sequence uint64
	// Time is in nanoseconds since 1970.
	Time                     int64
	Subject, Header, Message []byte
}

// AppendRecord encodes a record that follows the sequence number previous: by how much its own rises, its time, and each of its
// parts with its length. All numbers are unsigned varints, and a zero follows the last record. The files of backups have
// this form too, so it must not change.
func AppendRecord(data []byte, previous uint64, r Record) []byte {
	data = binary.AppendUvarint(binary.AppendUvarint(data, r.Sequence-previous), uint64(r.Time))
	for _, part := range [...][]byte{r.Subject, r.Header, r.Message} {
		data = append(binary.AppendUvarint(data, uint64(len(part))), part...)
	}
	return data
}

// RecordDecoder reads encoded records. After an error, it reads nothing more.
type RecordDecoder struct {
	In interface {
		io.Reader
		io.ByteReader
	}
	err error
}

func (d *RecordDecoder) number() (n uint64) {
	if d.err == nil {
		n, d.err = binary.ReadUvarint(d.In)
	}
	return n
}

// Field reads a length, and as many bytes into a buffer, which it enlarges if need be. It returns nil after an error.
func (d *RecordDecoder) Field(buffer []byte, limit uint64) []byte {
	size := d.number()
	if d.err == nil && size > limit {
		d.err = fmt.Errorf("a field has %d bytes", size)
	}
	if d.err != nil {
		return nil
	}
	buffer = slices.Grow(buffer[:0], int(size))[:size]
	if _, d.err = io.ReadFull(d.In, buffer); d.err != nil {
		return nil
	}
	return buffer
}

// Records passes on the records, which must lie above after and not above last. Their bytes are valid during that call.
func (d *RecordDecoder) Records(after, last uint64, visit func(Record) error) error {
	for r := (Record{Sequence: after}); ; {
		rise := d.number()
		if d.err == nil && rise == 0 {
			return nil
		}
		r.Time = int64(d.number())
		r.Subject, r.Header, r.Message = d.Field(r.Subject, MaxRecordSubject), d.Field(r.Header, MaxRecordPart), d.Field(r.Message, MaxRecordPart)
		hasValidHeader := len(r.Header) == 0 || bytes.HasSuffix(r.Header, []byte("\r\n\r\n"))
		if d.err == nil && (rise > last-r.Sequence || len(r.Subject) == 0 || !hasValidHeader) {
			d.err = errors.New("a record is impossible")
		}
		if d.err != nil {
			return fmt.Errorf("%w: %v", ErrMalformedRecords, d.err)
		}
		r.Sequence += rise
		if err := visit(r); err != nil {
			return err
		}
	}
}
