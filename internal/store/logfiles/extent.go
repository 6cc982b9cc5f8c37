package logfiles

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"hash/crc32"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/halleycomet/halley/internal/files"
)

const extentName = "halley-extent"

// extent is how far a log has reached. Its file has these fields in little endian, and their CRC-32.
type extent struct {
	// End is a sequence number that has been synced to the disk, or 0 if nothing is known.
	End uint64
	// OldestEnd and OldestTime are those of the last record in the oldest block.
	OldestEnd  uint64
	OldestTime int64
	Limits     limits
}

// limits are those of a stream.
type limits struct {
	MaxAge   time.Duration `json:"max_age"`
	MaxBytes int64         `json:"max_bytes"`
}

// readLimits returns zeros if NATS's file cannot be read. NATS itself reports that.
func (l *Log) readLimits() (found limits) {
	text, _ := os.ReadFile(filepath.Join(l.dir, metaName))
	_ = json.Unmarshal(text, &found)
	return found
}

// extentFile is written in place, which also works on a full disk.
type extentFile struct {
	path string

	mu     sync.Mutex
	noted  extent   // guarded by mu
	synced extent   // guarded by mu
	file   *os.File // open until the next sync, since each append is noted; guarded by mu
}

// load takes a file that is missing or damaged for one that knows nothing.
func (f *extentFile) load(path string) {
	f.path = path
	data, _ := os.ReadFile(path)
	var e extent
	n, err := binary.Decode(data, le, &e)
	if err == nil && len(data) >= n+4 && le.Uint32(data[n:]) == crc32.ChecksumIEEE(data[:n]) {
		f.noted = e
	}
}

func (f *extentFile) get() extent {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.noted
}

// update changes the extent and writes it, unless the disk has it already.
func (f *extentFile) update(sync bool, change func(*extent)) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	change(&f.noted)
	if f.noted == f.synced && f.noted.End > 0 {
		return nil
	}
	data, err := binary.Append(nil, le, f.noted)
	if err != nil {
		return err
	}
	if f.file == nil {
		f.file, err = os.OpenFile(f.path, os.O_WRONLY|os.O_CREATE, 0o600)
		if err != nil {
			return err
		}
	}
	_, err = f.file.WriteAt(le.AppendUint32(data, crc32.ChecksumIEEE(data)), 0)
	if err == nil && !sync {
		return nil
	}
	if err == nil {
		f.synced, err = f.noted, f.file.Sync()
	}
	err, f.file = errors.Join(err, f.file.Close()), nil
	return err
}

// NoteEnd notes a sequence number that NATS has synced. The note outlasts the process, but perhaps not a power failure.
func (l *Log) NoteEnd(sequence uint64) error {
	return l.extent.update(false, func(e *extent) { e.End = max(e.End, sequence) })
}

// NoteExtent notes for good what the log has held at its last scan.
func (l *Log) NoteExtent() error {
	all, limits, noted := *l.scanned.Load(), l.readLimits(), l.extent.get()
	for _, b := range all {
		if b.last > noted.End {
			if err := files.Sync(l.blockPath(b.number)); err != nil {
				return err
			}
		}
	}
	if all.lastSequence() > noted.End {
		if err := files.Sync(filepath.Dir(l.indexPath())); err != nil {
			return err
		}
	}
	return l.extent.update(true, func(e *extent) {
		*e = extent{End: max(e.End, all.lastSequence()), Limits: limits}
		if b := all.oldest(); b != nil {
			e.OldestEnd, e.OldestTime = b.last, b.lastTime
		}
	})
}

// NoteStart notes that NATS has dropped the records below a sequence number on purpose.
func (l *Log) NoteStart(first uint64) error {
	if end := l.extent.get().OldestEnd; end == 0 || end >= first {
		return nil
	}
	return l.extent.update(false, func(e *extent) { e.OldestEnd = 0 })
}

// ForgetExtent is for a log that is about to become shorter on purpose.
func (l *Log) ForgetExtent() error {
	if l.extent.get() == (extent{}) {
		return nil
	}
	return l.extent.update(true, func(e *extent) { *e = extent{} })
}

// readIndex returns the first and the last sequence number in NATS's own index, or zeros. NATS writes that file when it stops,
// and every few minutes.
func (l *Log) readIndex() (first, last uint64) {
	data, _ := os.ReadFile(l.indexPath())
	data = cutChecksum(data, l.stream)
	var fields [7]uint64 // magic number, version, messages, bytes, first sequence, first time, last sequence
	for i := range fields {
		var n int
		if fields[i], n = binary.Uvarint(data); n <= 0 {
			return 0, 0
		}
		data = data[n:]
	}
	return fields[4], fields[6]
}
