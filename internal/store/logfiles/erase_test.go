package logfiles

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/store/pack"
	"github.com/halleycomet/halley/internal/test/storetest"
)

// logWithSecrets has an index, and blocks with three records each: a secret message, a pack of three with a secret one in the middle,
// and another message.
func logWithSecrets(t *testing.T, blocks int) *Log {
	l := Open(filepath.Join(t.TempDir(), "halley-default"), false)
	var entries []byte
	for _, name := range []string{"first", "secret", "last"} {
		entries = pack.Append(entries, pack.KeyOf(name), name, name, name, []byte(name))
	}
	for number := 1; number <= blocks; number++ {
		var data []byte
		for i, r := range []Record{
			{Subject: []byte(l.subjectPrefix() + "secret"), Header: []byte("secret" + headerEnd), Message: []byte("secret")},
			{Subject: []byte(l.subjectPrefix() + pack.Token), Header: []byte("header" + headerEnd), Message: entries},
			{Subject: []byte(l.subjectPrefix() + "single"), Message: []byte("single")},
		} {
			r.Sequence, r.Time = uint64(3*number+i), 1
			data = appendRecord(data, r, blockChecksum(l.stream, number))
		}
		must(t, WriteFile(l.blockPath(number), data))
	}
	must(t, WriteFile(l.indexPath(), []byte("secret")))
	return l
}

func isSecret(_ pack.Place, e pack.Entry) bool { return string(e.Subject) == "secret" }

func readFile(t *testing.T, path string) []byte {
	data, err := os.ReadFile(path)
	must(t, err)
	return data
}

func TestErasureLeavesTheEndsOfALogUntilNATSHasStopped(t *testing.T) {
	t.Parallel()
	l := logWithSecrets(t, 5)
	remaining, err := l.EraseWhileServing(t.Context(), isSecret)
	want := []string{l.blockPath(1), l.blockPath(2), l.blockPath(5), l.indexPath()}
	if got := storetest.FilesWith(l.dir, "secret"); err != nil || !slices.Equal(got, want) || !l.IsErasing() {
		t.Fatalf("got %v and the text in %q, want it in %q", err, got, want)
	}
	must(t, l.EraseRemaining(remaining, isSecret))
	if got := storetest.FilesWith(l.dir, "secret"); got != nil || l.IsErasing() {
		t.Errorf("the text is in %q, or the note is left", got)
	}
	wantFlaws(t, l)
	var kept []string
	_, err = l.Read(l.subjectPrefix()+">", 2, 5, func(r Record) bool {
		for following, e := range pack.Entries(r.Message) {
			kept = append(kept, fmt.Sprint(r.Sequence, "-", following, string(e.Message)))
		}
		return true
	})
	if count, _ := l.CountMessages(2, 17); err != nil || count != 15 || !slices.Equal(kept, []string{"4-2first", "4-0last"}) {
		t.Errorf("got %d messages, the entries %q and %v", count, kept, err)
	}
}

func TestErasureInPacksKeepsTheIndex(t *testing.T) {
	t.Parallel()
	l := logWithSecrets(t, 1)
	must(t, l.EraseRemaining([]int{1}, func(_ pack.Place, e pack.Entry) bool { return string(e.Subject) == "first" }))
	if _, err := os.Stat(l.indexPath()); err != nil || storetest.FilesWith(l.dir, "first") != nil {
		t.Errorf("got %v, or the text is left", err)
	}
	if key := pack.KeyOf("first"); storetest.FilesWith(l.dir, string(key[:])) != nil {
		t.Error("the key of an old message is left")
	}
}

// A power failure can leave any sectors of the overwrite on the disk.
func TestInterruptedErasureIsFinished(t *testing.T) {
	t.Parallel()
	l := logWithSecrets(t, 4)
	path, notePath := l.blockPath(3), filepath.Join(l.dir, erasingName)
	whole := readFile(t, path)
	_, err := l.EraseWhileServing(t.Context(), isSecret)
	must(t, err)
	erased, note := readFile(t, path), readFile(t, notePath)
	restartWith := func(block []byte) []byte {
		for path, data := range map[string][]byte{path: block, notePath: note, l.indexPath(): nil, path + ".tmp": whole} {
			must(t, os.WriteFile(path, data, 0o600))
		}
		must(t, Open(l.dir, false).FinishErasing())
		if left, _ := filepath.Glob(filepath.Join(l.dir, "msgs", "*")); len(left) != 4 || l.IsErasing() {
			t.Fatalf("got the files %q, or the note", left)
		}
		return readFile(t, path)
	}
	for cut := 1; cut < len(whole); cut += 10 {
		for _, torn := range [][]byte{slices.Concat(erased[:cut], whole[cut:]), slices.Concat(whole[:cut], erased[cut:])} {
			if got := restartWith(torn); !bytes.Equal(got, erased) {
				t.Fatalf("torn at %d: got %q, want %q", cut, got, erased)
			}
		}
	}
	if other := encodeBlock(3, 20, 30, 50); !bytes.Equal(restartWith(other), other) {
		t.Error("the note has changed a block that has other records by now")
	}
}

func TestErasureFailsForDamagedBytes(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"secret", "single"} {
		l := logWithSecrets(t, 2)
		must(t, os.WriteFile(l.blockPath(1), bytes.Replace(readFile(t, l.blockPath(1)), []byte(text), []byte("broken"), 1), 0o600))
		if _, err := l.EraseWhileServing(t.Context(), isSecret); err == nil || !strings.Contains(err.Error(), string(damagedBytes)) {
			t.Errorf("%s: got %v, want an error about damage", text, err)
		}
	}
}

func TestRaftEntriesAreBlankedOnlyUpToASnapshot(t *testing.T) {
	t.Parallel()
	l := writeLog(t, true, encodeBlock(1, 1, 5, 10))
	whole := readFile(t, l.blockPath(1))
	must(t, WriteFile(filepath.Join(l.dir, "snapshots", "snap.1.3"), nil))
	must(t, BlankRaftEntries(l.dir))
	for upTo, want := range map[uint64]bool{3: false, 4: true} {
		if got, err := HasRaftEntries(l.dir, upTo); got != want || err != nil {
			t.Errorf("entries up to %d: got %t and %v", upTo, got, err)
		}
	}

	blanked := readFile(t, l.blockPath(1))
	must(t, os.RemoveAll(filepath.Join(l.dir, "snapshots")))
	must(t, os.WriteFile(l.blockPath(1), slices.Concat(blanked[:30], whole[30:]), 0o600))
	must(t, os.WriteFile(filepath.Join(l.dir, blankingName), []byte("4"), 0o600))
	if flaws, err := CheckRaftGroup(l.dir); err != nil || len(flaws) > 0 || !bytes.Equal(readFile(t, l.blockPath(1)), blanked) {
		t.Errorf("after a power failure: got %v and %v, or other bytes", flaws, err)
	}
}
