package logfiles

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash"

	"github.com/minio/highwayhash"
)

const (
	prefixSize   = 22 // length, sequence, time, and the length of the subject
	checksumSize = 8
	headerEnd    = "\r\n\r\n"
	minRecord    = prefixSize + checksumSize

	headerBit    = 1 << 31
	erasedBit    = 1 << 63
	tombstoneBit = 1 << 62
	// maxSequence is more than any log reaches. It spares most checksums in the search for a record among damaged bytes.
	maxSequence = 1 << 53
)

var le = binary.LittleEndian

// Record is a message in a block.
type Record struct {
	Sequence uint64
	// Time is in nanoseconds since 1970.
	Time                     int64
	Subject, Header, Message []byte

	placeholder bool
	raw         []byte
}

// newChecksum returns NATS's hash for a key.
func newChecksum(key string) hash.Hash64 {
	sum := sha256.Sum256([]byte(key))
	h, _ := highwayhash.New64(sum[:]) // fails only for a key of another size
	return h
}

func blockChecksum(stream string, number int) hash.Hash64 {
	return newChecksum(fmt.Sprintf("%s-%d", stream, number))
}

// cutChecksum returns the content of a file that ends in its checksum, or nil if that is wrong.
func cutChecksum(data []byte, key string) []byte {
	size := len(data) - checksumSize
	if size < 0 {
		return nil
	}
	checksum := newChecksum(key)
	checksum.Write(data[:size])
	if checksum.Sum64() != le.Uint64(data[size:]) {
		return nil
	}
	return data[:size]
}

// parseRecord returns the record with which data begins, if that is whole.
func parseRecord(data []byte, checksum hash.Hash64) (r Record, ok bool) {
	if r, ok = splitRecord(data); !ok {
		return Record{}, false
	}
	return r, recordSum(data, r, checksum) == le.Uint64(r.raw[len(r.raw)-checksumSize:])
}

// splitRecord is parseRecord without a look at the checksum.
func splitRecord(data []byte) (r Record, ok bool) {
	if len(data) < minRecord {
		return Record{}, false
	}
	length, sequence := le.Uint32(data), le.Uint64(data[4:])
	size, subjectSize := int(length&^headerBit), int(le.Uint16(data[20:]))
	r.Sequence, r.Time = sequence&^(erasedBit|tombstoneBit), int64(le.Uint64(data[12:]))
	if size < minRecord+subjectSize || size > len(data) || r.Sequence > maxSequence {
		return Record{}, false
	}
	r.raw, r.placeholder = data[:size], r.Sequence != sequence
	r.Subject, r.Message = data[prefixSize:prefixSize+subjectSize], data[prefixSize+subjectSize:size-checksumSize]
	if length&headerBit != 0 {
		r.Header, r.Message, ok = cutHeader(r.Message)
		if !ok {
			return Record{}, false
		}
	}
	return r, true
}

// cutHeader splits the body of a record. The checksum leaves out the header's length, so its empty line has to confirm it.
func cutHeader(body []byte) (header, message []byte, ok bool) {
	if len(body) < 4 || uint64(le.Uint32(body)) > uint64(len(body)-4) {
		return nil, nil, false
	}
	end := 4 + int(le.Uint32(body))
	return body[4:end], body[end:], bytes.HasSuffix(body[4:end], []byte(headerEnd))
}

// walkRecords calls visit with each whole record in data, and its offset. It searches on after damaged bytes.
func walkRecords(data []byte, checksum hash.Hash64, visit func(offset int, r Record)) {
	for offset := 0; offset+minRecord <= len(data); {
		r, ok := parseRecord(data[offset:], checksum)
		if !ok {
			offset++
			continue
		}
		visit(offset, r)
		offset += len(r.raw)
	}
}

// newPlaceholder returns the record that NATS writes at the last of the sequence numbers that it skips.
func newPlaceholder(sequence uint64, time int64, checksum hash.Hash64) []byte {
	return appendRecord(nil, Record{Sequence: sequence | erasedBit, Time: time}, checksum)
}

// appendRecord is the reverse of parseRecord.
func appendRecord(data []byte, r Record, checksum hash.Hash64) []byte {
	start, length := len(data), uint32(minRecord+len(r.Subject)+len(r.Message))
	if len(r.Header) > 0 {
		length = (length + 4 + uint32(len(r.Header))) | headerBit
	}
	data = le.AppendUint32(data, length)
	data = le.AppendUint64(data, r.Sequence)
	data = le.AppendUint64(data, uint64(r.Time))
	data = append(le.AppendUint16(data, uint16(len(r.Subject))), r.Subject...)
	if len(r.Header) > 0 {
		data = append(le.AppendUint32(data, uint32(len(r.Header))), r.Header...)
	}
	data = append(data, r.Message...)
	return le.AppendUint64(data, recordSum(data[start:], r, checksum))
}

// recordSum returns the checksum of a record, whose bytes begin with data.
func recordSum(data []byte, r Record, checksum hash.Hash64) uint64 {
	checksum.Reset()
	for _, part := range [...][]byte{data[4:20], r.Subject, r.Header, r.Message} {
		checksum.Write(part)
	}
	return checksum.Sum64()
}
