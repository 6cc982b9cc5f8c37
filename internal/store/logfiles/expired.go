package logfiles

import (
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/halleycomet/halley/internal/files"
)

// NATS deletes a block only when all of its records have expired, which takes months in a quiet log. The records before the start of
// the log are overwritten in place instead. Each becomes a placeholder of the same length, as if NATS itself had erased it. NATS no
// longer reads anything of them but their lengths, and those do not change.

// blankingName is the file that has the log's first sequence number, and its time of creation, while earlier records are overwritten.
const blankingName = "halley-blanking"

// HasLongExpired reports whether the files had a record at the last scan that is half as old again as the log's limit on age.
func (l *Log) HasLongExpired() bool {
	b, maxAge := l.scanned.Load().oldest(), l.readLimits().MaxAge
	return b != nil && maxAge > 0 && time.Since(time.Unix(0, b.oldestTime))-maxAge > maxAge/2
}

// BlankBefore overwrites the records below a sequence number. NATS must have named that as its first after the log was opened.
func (l *Log) BlankBefore(first uint64) error {
	l.blanking.Lock()
	defer l.blanking.Unlock()
	all, err := l.scan(noBlock)
	if b := all.oldest(); err != nil || b == nil || b.chunks[0].first >= first {
		return err
	}
	if err := WriteFile(filepath.Join(l.dir, blankingName), fmt.Append(nil, first, " ", l.created)); err != nil {
		return err
	}
	return l.FinishBlanking()
}

// FinishBlanking completes an overwrite that was interrupted. A record that is half overwritten would look damaged.
func (l *Log) FinishBlanking() error {
	notePath := filepath.Join(l.dir, blankingName)
	note, err := os.ReadFile(notePath)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	number, created, _ := strings.Cut(string(note), " ")
	first, _ := strconv.ParseUint(number, 10, 64) // A damaged note blanks nothing.
	if created != l.created {
		first = 0 // It is about a log that this one has replaced.
	}
	numbers, err := l.listBlocks()
	err = errors.Join(err, l.RemoveIndex())
	for i, hasReached := 0, false; i < len(numbers) && !hasReached && err == nil; i++ {
		if hasReached, err = l.blankBlock(numbers[i], first); err == nil {
			_, err = l.scan(numbers[i])
		}
	}
	if err != nil {
		return err
	}
	return os.Remove(notePath)
}

// RemoveIndex removes NATS's index, which has the channels of records that have expired since it was written. After a crash, NATS
// would also trust it to count such records. NATS writes a new one by itself.
func (l *Log) RemoveIndex() error {
	if err := os.Remove(l.indexPath()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return files.Sync(filepath.Dir(l.indexPath()))
}

// blankBlock reports whether the block has a record that is kept.
func (l *Log) blankBlock(number int, first uint64) (hasKept bool, err error) {
	l.mu.Lock() // A scan must not see a record that is half overwritten.
	defer l.mu.Unlock()
	f, err := os.OpenFile(l.blockPath(number), os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil // It has just expired.
	} else if err != nil {
		return false, err
	}
	defer f.Close()
	if l.readCreated() != l.created {
		return false, errors.New("the log has been replaced")
	}
	data, err := io.ReadAll(f)
	if err != nil {
		return false, err
	}
	checksum, end := blockChecksum(l.stream, number), 0
	walkRecords(data, checksum, func(offset int, r Record) {
		switch {
		case hasKept:
		case r.Sequence < first:
			end = offset + len(r.raw)
		case r.Sequence == first: // The record before it may be half overwritten.
			end, hasKept = offset, true
		default: // Damaged bytes before it may have been a record that is kept.
			hasKept = true
		}
	})
	if _, err := f.WriteAt(blankRecords(data[:end], checksum), 0); err != nil {
		return false, err
	}
	return hasKept, f.Sync()
}

// blankRecords turns records into placeholders, whatever their checksums. It returns them, as far as their lengths are possible.
func blankRecords(data []byte, checksum hash.Hash64) []byte {
	end := 0
	for r, ok := splitRecord(data); ok; r, ok = splitRecord(data[end:]) {
		if flags := le.Uint64(r.raw[4:]); flags&tombstoneBit == 0 {
			clear(r.Subject)
			clear(r.Header[:max(0, len(r.Header)-len(headerEnd))])
			clear(r.Message)
			le.PutUint64(r.raw[4:], flags|erasedBit)
			le.PutUint64(r.raw[len(r.raw)-checksumSize:], recordSum(r.raw, r, checksum))
		}
		end += len(r.raw)
	}
	return data[:end]
}
