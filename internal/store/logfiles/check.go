package logfiles

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/halleycomet/halley/internal/files"
)

// maxRecord is more than any record's size. The limit on bytes leaves less room than that when it drops one.
const maxRecord = 9 << 20

// Flaw is damage to a log.
type Flaw struct {
	kind  flawKind
	path  string
	after uint64 // the sequence number before it, as far as that is known
}

type flawKind string

const (
	damagedBytes   flawKind = "has damaged bytes"
	missingBetween flawKind = "follows a file that is cut or missing"
	missingStart   flawKind = "lacks its oldest records"
	missingEnd     flawKind = "lacks its newest records"
)

func (f Flaw) String() string {
	if f.after == 0 {
		return fmt.Sprintf("%s %s", f.path, f.kind)
	}
	return fmt.Sprintf("%s %s, after the record %d", f.path, f.kind, f.after)
}

// Check reads what has changed in the files, and returns their flaws. While NATS removes or rewrites blocks, it may see
// a flaw that the next call does not.
func (l *Log) Check() ([]Flaw, error) { return l.checkAgainst(l.extent.get()) }

// CheckStopped is Check for a log that NATS has yet to open. Its result is certain.
func (l *Log) CheckStopped() ([]Flaw, error) {
	noted := l.knownExtent()
	flaws, err := l.checkAgainst(noted)
	if l.replica && noted.End > 0 {
		// A power failure may leave anything in what was not synced. NATS writes that part again.
		flaws = slices.DeleteFunc(flaws, func(f Flaw) bool { return f.after >= noted.End })
	}
	return flaws, err
}

// Verify checks and syncs the files. It returns how many records they have, and the last sequence number.
func (l *Log) Verify() (records, end uint64, err error) {
	noted := l.extent.get()
	all, err := l.scan(noBlock)
	if err != nil {
		return 0, 0, err
	}
	if flaws := l.findFlaws(all, noted); len(flaws) > 0 {
		return 0, 0, errors.New(flaws[0].String())
	}
	for _, b := range all {
		err = errors.Join(err, files.Sync(l.blockPath(b.number)))
		for _, c := range b.chunks {
			records += c.last - c.first + 1
		}
	}
	// A restore may also have created the folder of all streams.
	for _, folder := range []string{"msgs", ".", "..", "../.."} {
		err = errors.Join(err, files.Sync(filepath.Join(l.dir, folder)))
	}
	return records, all.lastSequence(), err
}

// knownExtent also has an end for the directory of a release that noted none.
func (l *Log) knownExtent() extent {
	noted := l.extent.get()
	if noted.End == 0 && !l.replica {
		_, noted.End = l.readIndex()
	}
	return noted
}

func (l *Log) checkAgainst(noted extent) ([]Flaw, error) {
	all, err := l.scan(noBlock)
	if err != nil {
		return nil, err
	}
	return l.findFlaws(all, noted), nil
}

// findFlaws needs an extent from before the scan of the blocks.
func (l *Log) findFlaws(all blocks, noted extent) (flaws []Flaw) {
	if l.isOldestBlockMissing(all, noted) {
		flaws = append(flaws, Flaw{missingStart, l.dir, 0})
	}
	var end uint64
	oldest := all.oldest()
	for i, b := range all {
		// NATS may forget a block without messages, which then stays while later ones expire.
		jumps := oldest != nil && b.number > oldest.number && b.leavesGapAfter(end)
		switch {
		case jumps && !b.garbled:
			flaws = append(flaws, Flaw{missingBetween, l.blockPath(b.number), end})
		case jumps:
			flaws = append(flaws, Flaw{damagedBytes, l.blockPath(b.number), end})
		case b.garbled:
			flaws = append(flaws, Flaw{damagedBytes, l.blockPath(b.number), max(end, b.garbledAfter)})
		case b.parsed < b.size && i < len(all)-1: // the last block may end in a write that was never confirmed
			flaws = append(flaws, Flaw{damagedBytes, l.blockPath(b.number), max(end, b.last)})
		}
		end = max(end, b.last)
	}
	if end < noted.End {
		flaws = append(flaws, Flaw{missingEnd, l.dir, end})
	}
	return flaws
}

// leavesGapAfter reports whether sequence numbers are unaccounted for between the end of the earlier blocks and this one.
func (b *block) leavesGapAfter(end uint64) bool { return end > 0 && b.first > end+1 && !b.afterHole }

// isOldestBlockMissing reports whether the block that was the oldest is gone, although neither limit can have dropped it.
func (l *Log) isOldestBlockMissing(all blocks, noted extent) bool {
	if b := all.oldest(); b == nil || noted.OldestEnd == 0 || b.first <= noted.OldestEnd {
		return false
	}
	size := int64(maxRecord)
	for _, b := range all {
		size += int64(b.size)
	}
	limits := l.readLimits()
	return limits == noted.Limits && size < limits.MaxBytes && time.Since(time.Unix(0, noted.OldestTime)) < limits.MaxAge
}
