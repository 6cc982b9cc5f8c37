package logfiles

import (
	"strconv"
	"strings"
	"testing"
)

func numbered(subject string, n int) string { return strings.ReplaceAll(subject, "N", strconv.Itoa(n)) }

// indexOf returns the index of 1 MiB of small records. Their subjects have their sequence numbers in place of N.
func indexOf(subject string) *block {
	const recordSize = 128
	b, raw := &block{}, make([]byte, recordSize)
	for i := range (1 << 20) / recordSize {
		b.addRecord(i*recordSize, Record{Sequence: uint64(i + 1), Subject: []byte(numbered(subject, i+1)), raw: raw})
	}
	return b
}

func TestIndexSkipsChunksWithDeepSubjects(t *testing.T) {
	t.Parallel()
	const subject, searches = "org.N.user.N.inbox", 200
	b, bytesRead := indexOf(subject), 0
	for i := range searches {
		absent := keyOf(numbered(subject, -i))
		for _, c := range b.chunks {
			if c.subjects.mayHave(absent) {
				bytesRead += c.size
			}
		}
	}
	if share := float64(bytesRead) / searches / float64(b.parsed); share > 0.05 {
		t.Errorf("a search for an absent subject reads %.1f %% of the block, want at most 5 %%", 100*share)
	}
}

func TestIndexHasABoundedNumberOfChunks(t *testing.T) {
	t.Parallel()
	for subject, wantSize := range map[string]int{"N.a.b.c.d.e.f.g.h.i": crowdedChunkSize, "inbox": chunkSize} {
		if got := indexOf(subject).chunks[0].size; got != wantSize {
			t.Errorf("%s: got a chunk of %d bytes, want %d", subject, got, wantSize)
		}
	}
}
