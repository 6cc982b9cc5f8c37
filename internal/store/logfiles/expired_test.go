package logfiles

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// A power failure can leave any sectors of the overwrite on the disk.
func TestInterruptedBlankingIsFinished(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "halley-default")
	var whole []byte
	for sequence := range uint64(6) {
		whole = appendRecord(whole, Record{
			Sequence: 11 + sequence, Time: 1, Subject: fmt.Append(nil, "subject-", sequence),
			Header: fmt.Append(nil, "header-", sequence, headerEnd), Message: fmt.Append(nil, "message-", sequence),
		}, blockChecksum(filepath.Base(dir), 1))
	}
	mustDo := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	l := Open(dir, false)
	mustDo(WriteFile(l.blockPath(1), whole))
	mustDo(WriteFile(l.indexPath(), []byte("subject-0")))
	mustDo(l.BlankBefore(14))
	blanked, err := os.ReadFile(l.blockPath(1))
	mustDo(err)
	_, hasIndex := os.Stat(l.indexPath())
	if kept := len(whole) / 2; bytes.Contains(blanked[:kept], []byte("-")) || !bytes.Equal(blanked[kept:], whole[kept:]) || hasIndex == nil {
		t.Fatalf("got %q, or an index", blanked)
	}
	for cut := 0; cut < len(whole)/2; cut += 23 {
		for _, torn := range [][]byte{slices.Concat(blanked[:cut], whole[cut:]), slices.Concat(whole[:cut], blanked[cut:])} {
			mustDo(os.WriteFile(l.blockPath(1), torn, 0o600))
			mustDo(os.WriteFile(filepath.Join(dir, blankingName), []byte("14"), 0o600))
			restarted := Open(dir, false)
			mustDo(restarted.FinishBlanking())
			flaws, err := restarted.CheckStopped()
			got, _ := os.ReadFile(l.blockPath(1))
			if first, last := restarted.Span(); err != nil || len(flaws) > 0 || !bytes.Equal(got, blanked) || first != 14 || last != 16 {
				t.Fatalf("torn at %d: got the records %d to %d, %v and %v", cut, first, last, flaws, err)
			}
		}
	}
}

func TestBlankingCrossesBlocksAndSparesWhatIsKept(t *testing.T) {
	t.Parallel()
	tombstone := appendRecord(nil, Record{Sequence: 2 | tombstoneBit}, blockChecksum("s", 2))
	damaged := encodeBlock(2, 5, 5, 10)
	damaged[len(damaged)-1]++
	kept := slices.Concat(damaged, encodeBlock(2, 6, 6, 10))
	l := writeLog(t, false, encodeBlock(1, 1, 3, 10), slices.Concat(tombstone, encodeBlock(2, 4, 4, 10), kept))
	must(t, l.BlankBefore(5))
	first, _ := os.ReadFile(l.blockPath(1))
	second, _ := os.ReadFile(l.blockPath(2))
	expired, isSpared := bytes.CutSuffix(second, kept)
	if !isSpared || !bytes.HasPrefix(second, tombstone) || bytes.Contains(slices.Concat(first, expired), []byte("mmmm")) {
		t.Errorf("got %q and %q, want only the records 1 to 4 blank", first, second)
	}
	if _, err := os.Stat(filepath.Join(l.dir, blankingName)); err == nil {
		t.Error("the note is still there")
	}
}

func TestBlankingSparesALogThatHasReplacedItsOwn(t *testing.T) {
	t.Parallel()
	whole := encodeBlock(1, 1, 3, 10)
	l := writeLog(t, false, whole)
	must(t, WriteFile(filepath.Join(l.dir, metaName), []byte(`{"Created":"later"}`)))
	err := l.BlankBefore(3)
	if got, _ := os.ReadFile(l.blockPath(1)); err == nil || !bytes.Equal(got, whole) {
		t.Errorf("got %q and %v, want the block as it was, and an error", got, err)
	}
}
