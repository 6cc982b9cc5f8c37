package logfiles

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/halleycomet/halley/internal/files"
)

// endMargin is how far a log that has lost its end skips ahead. The extent may be some seconds old, and no sequence
// number that a client has seen may be used again.
const endMargin = 1 << 17

// Mend turns the flaws into holes, and keeps every whole record. Before it changes a file, it puts a copy into the folder
// originals. NATS must not be running. If Mend is interrupted, the remaining flaws are found again.
func (l *Log) Mend(originals string) error {
	noted := l.knownExtent()
	all, err := l.scan(noBlock)
	if err != nil {
		return err
	}
	// Without its index, NATS learns from the blocks what they hold.
	if err := l.extent.update(true, func(e *extent) { *e = extent{End: noted.End} }); err != nil {
		return err
	}
	if err := os.Remove(l.indexPath()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	var last block // the number, the last sequence number and the last time so far
	for _, b := range all {
		var start []byte
		if b.leavesGapAfter(last.last) {
			start = newPlaceholder(b.first-1, last.lastTime, blockChecksum(l.stream, b.number))
		}
		if start != nil || b.garbled || b.parsed < b.size {
			if err := l.rewriteBlock(b.number, start, originals); err != nil {
				return err
			}
		}
		last = block{number: b.number, last: max(last.last, b.last), lastTime: max(last.lastTime, b.lastTime)}
	}
	if last.last >= noted.End {
		return nil
	}
	skip := newPlaceholder(noted.End+endMargin, time.Now().UnixNano(), blockChecksum(l.stream, last.number+1))
	return WriteFile(l.blockPath(last.number+1), skip)
}

// rewriteBlock replaces a block by start and its whole records.
func (l *Log) rewriteBlock(number int, start []byte, originals string) error {
	path := l.blockPath(number)
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if err := WriteFile(filepath.Join(originals, l.stream, filepath.Base(path)), data); err != nil {
		return err
	}
	whole := start
	walkRecords(data, blockChecksum(l.stream, number), func(_ int, r Record) { whole = append(whole, r.raw...) })
	if err := WriteFile(path, whole); err != nil {
		return err
	}
	_, err = l.scan(number)
	return err
}

// WriteFile puts a file on the disk, whole or not at all. It creates the folder if need be.
func WriteFile(path string, data []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return files.Replace(path, data, files.ReplaceOptions{NeedsFolderSync: true, DraftName: "halley.tmp"})
}

// RemoveAll removes a file or a folder so that a power failure does not bring it back.
func RemoveAll(path string) error {
	return errors.Join(os.RemoveAll(path), files.Sync(filepath.Dir(path)))
}
