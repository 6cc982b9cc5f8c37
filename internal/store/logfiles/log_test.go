package logfiles

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// encodeBlock returns a block of the stream s. The record N has the subject a.N.
func encodeBlock(number int, first, last uint64, messageSize int) (data []byte) {
	for sequence := first; sequence <= last; sequence++ {
		subject, header, message := fmt.Append(nil, "a.", sequence), []byte("NATS/1.0\r\n\r\n"), bytes.Repeat([]byte("m"), messageSize)
		stamp := le.AppendUint64(le.AppendUint64(nil, sequence), uint64(time.Now().UnixNano()))
		checksum := blockChecksum("s", number)
		checksum.Write(slices.Concat(stamp, subject, header, message))
		rest := slices.Concat(stamp, le.AppendUint16(nil, uint16(len(subject))), subject,
			le.AppendUint32(nil, uint32(len(header))), header, message, checksum.Sum(nil))
		data = append(le.AppendUint32(data, uint32(4+len(rest))|headerBit), rest...)
	}
	return data
}

func writeLog(t *testing.T, replica bool, blocks ...[]byte) *Log {
	l := Open(filepath.Join(t.TempDir(), "s"), replica)
	must(t, os.MkdirAll(filepath.Dir(l.indexPath()), 0o700))
	for i, data := range blocks {
		must(t, os.WriteFile(l.blockPath(i+1), data, 0o600))
	}
	return l
}

func wantFlaws(t *testing.T, l *Log, want ...flawKind) {
	t.Helper()
	flaws, err := l.CheckStopped()
	if err != nil || !slices.EqualFunc(flaws, want, func(f Flaw, k flawKind) bool { return f.kind == k }) {
		t.Fatalf("flaws %v, %v; want %q", flaws, err, want)
	}
}

func TestEveryChangedBitCostsOneRecord(t *testing.T) {
	data := encodeBlock(1, 1, 3, 40)
	for bit := range 8 * len(data) {
		changed := slices.Clone(data)
		changed[bit/8] ^= 1 << (bit % 8)
		whole := 0
		walkRecords(changed, blockChecksum("s", 1), func(int, Record) { whole++ })
		if whole != 2 {
			t.Errorf("bit %d: %d whole records", bit, whole)
		}
	}
}

func TestReadLooksOnlyWhereItsSubjectIs(t *testing.T) {
	const last = 2 * readBudget / 500
	l := writeLog(t, false, encodeBlock(1, 1, last, 500))
	for filter, want := range map[string]int{"a.9000": 1, "b.>": 0, "a.9000.*": 0} {
		got := 0
		progress, err := l.Read(filter, 0, last, func(Record) bool { got++; return true })
		if err != nil || got != want || progress.Through != last {
			t.Errorf("%s: %d records, %+v, %v", filter, got, progress, err)
		}
	}
	if progress, err := l.Read("a.*", 0, last, func(Record) bool { return true }); err != nil || progress.Through > last/2 {
		t.Errorf("a read beyond its budget: %+v, %v", progress, err)
	}
}

func TestScrubFindsRotThatNobodyReads(t *testing.T) {
	data := encodeBlock(2, 4, 6, 40)
	l := writeLog(t, false, encodeBlock(1, 1, 3, 40), data)
	wantFlaws(t, l)
	info, err := os.Stat(l.blockPath(2))
	must(t, err)
	data[60]++
	must(t, os.WriteFile(l.blockPath(2), data, 0o600))
	must(t, os.Chtimes(l.blockPath(2), time.Time{}, info.ModTime()))
	must(t, l.Scrub())
	wantFlaws(t, l)
	must(t, l.Scrub())
	wantFlaws(t, l, damagedBytes)
	if progress, err := l.Read("a.6", 3, 6, nil); err == nil {
		t.Errorf("a read at the flaw: %+v", progress)
	}
}

func TestReplicaMayLoseWhatWasNotSynced(t *testing.T) {
	l := writeLog(t, true, encodeBlock(1, 1, 3, 40), append(make([]byte, 100), encodeBlock(2, 6, 7, 40)...))
	must(t, l.NoteEnd(3))
	wantFlaws(t, l)
	must(t, l.NoteEnd(4))
	wantFlaws(t, l, damagedBytes)
}

func TestBlockThatWasWrittenAgainIsSound(t *testing.T) {
	data := encodeBlock(1, 1, 3, 40)
	l := writeLog(t, true, append(make([]byte, 10), data[10:]...))
	wantFlaws(t, l, damagedBytes)
	must(t, os.WriteFile(l.blockPath(1), append(data, encodeBlock(1, 4, 4, 40)...), 0o600))
	wantFlaws(t, l)
}

func TestBlockThatAScanHasMissedIsNoHole(t *testing.T) {
	l := writeLog(t, false, encodeBlock(1, 1, 3, 40), nil, encodeBlock(3, 7, 9, 40))
	wantFlaws(t, l, missingBetween)
	must(t, os.WriteFile(l.blockPath(2), encodeBlock(2, 4, 6, 40), 0o600))
	got := 0
	progress, err := l.Read("a.*", 3, 9, func(Record) bool { got++; return true })
	if err != nil || got != 6 || progress != (Progress{Through: 9}) {
		t.Errorf("%d records, %+v, %v", got, progress, err)
	}
}

func TestLimitsExplainAMissingStart(t *testing.T) {
	for limits, want := range map[limits][]flawKind{{time.Hour, 1 << 30}: {missingStart}, {1, 1 << 30}: nil, {time.Hour, 1 << 20}: nil} {
		l := writeLog(t, false, encodeBlock(1, 1, 3, 40), encodeBlock(2, 4, 6, 40))
		must(t, os.WriteFile(filepath.Join(l.dir, "meta.inf"), fmt.Appendf(nil, `{"max_age":%d,"max_bytes":%d}`, limits.MaxAge, limits.MaxBytes), 0o600))
		wantFlaws(t, l)
		must(t, l.NoteExtent())
		must(t, os.Remove(l.blockPath(1)))
		wantFlaws(t, Open(l.dir, false), want...)
		must(t, l.NoteStart(4))
		wantFlaws(t, l)
	}
}

// Whatever replaces a part of a block, each record is read as it was written, or lies in a hole.
func FuzzMend(f *testing.F) {
	f.Add(uint8(1), uint8(100), uint8(1), []byte("x"))
	f.Add(uint8(2), uint8(70), uint8(255), []byte{})
	f.Add(uint8(0), uint8(0), uint8(10), make([]byte, 64))
	f.Fuzz(func(t *testing.T, which, from, size uint8, with []byte) {
		blocks := [][]byte{encodeBlock(1, 1, 3, 20), encodeBlock(2, 4, 6, 20), encodeBlock(3, 7, 9, 20)}
		data := blocks[which%3]
		blocks[which%3] = slices.Replace(data, min(int(from), len(data)), min(int(from)+int(size), len(data)), with...)
		l := writeLog(t, false, blocks...)
		must(t, l.NoteEnd(9))
		must(t, l.Mend(t.TempDir()))
		wantFlaws(t, l)
		for at := uint64(0); at < 9; {
			next := at + 1
			progress, err := l.Read("a.>", at, 9, func(r Record) bool {
				if string(r.Subject) != fmt.Sprint("a.", next) || !bytes.Equal(r.Message, bytes.Repeat([]byte("m"), 20)) {
					t.Fatalf("record %d is %+v", next, r)
				}
				next++
				return true
			})
			if err != nil || progress.Through <= at || (!progress.Lost && progress.Through != next-1) {
				t.Fatalf("after %d: %+v, %v", at, progress, err)
			}
			at = progress.Through
		}
	})
}
