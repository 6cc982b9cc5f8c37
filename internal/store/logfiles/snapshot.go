package logfiles

import (
	"archive/tar"
	"cmp"
	"hash"
	"io"
	"strconv"
)

// blockSize is that of NATS's own blocks.
const blockSize = 8_000_000

// Snapshot writes the folder of a stream as a tar archive. Each supported version of NATS restores a stream from that, and
// creates it only when the archive is whole. NATS's newer form would cost a single node one sync for each record.
type Snapshot struct {
	archive *tar.Writer
	stream  string

	number   int // of the block that is being filled
	checksum hash.Hash64
	block    []byte
	last     Record // only the sequence number and the time
}

// NewSnapshot begins the archive of a stream. meta is its configuration as JSON, with the time of its creation.
func NewSnapshot(w io.Writer, stream string, meta []byte) (*Snapshot, error) {
	s := &Snapshot{archive: tar.NewWriter(w), stream: stream}
	return s, cmp.Or(s.writeFile(metaName, meta), s.writeFile(metaSumName, []byte(metaSum(stream, meta))), s.beginBlock())
}

// Add adds a record with a higher sequence number than the last one.
func (s *Snapshot) Add(r Record) (err error) {
	if followsHole := s.last.Sequence > 0 && r.Sequence > s.last.Sequence+1; followsHole {
		err = s.skipThrough(r.Sequence - 1)
	} else if len(s.block)+len(r.Message) > blockSize {
		err = s.beginBlock()
	}
	s.block, s.last = appendRecord(s.block, r, s.checksum), Record{Sequence: r.Sequence, Time: r.Time}
	return err
}

// Close ends a stream whose last sequence number is end.
func (s *Snapshot) Close(end uint64) (err error) {
	if s.last.Sequence < end {
		err = s.skipThrough(end)
	}
	return cmp.Or(err, s.beginBlock(), s.archive.Close())
}

// skipThrough writes a hole in the form that [Log.Mend] gives it.
func (s *Snapshot) skipThrough(sequence uint64) error {
	err := s.beginBlock()
	s.block = append(s.block, newPlaceholder(sequence, s.last.Time, s.checksum)...)
	return err
}

// beginBlock writes the present block, unless it is empty.
func (s *Snapshot) beginBlock() (err error) {
	if len(s.block) > 0 {
		err = s.writeFile("msgs/"+strconv.Itoa(s.number)+".blk", s.block)
	}
	s.number++
	s.block, s.checksum = s.block[:0], blockChecksum(s.stream, s.number)
	return err
}

func (s *Snapshot) writeFile(name string, data []byte) error {
	if err := s.archive.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: 0o600, Size: int64(len(data))}); err != nil {
		return err
	}
	_, err := s.archive.Write(data)
	return err
}
