package backup

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/iotest"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/comet/store/jetstream"
)

var update = flag.Bool("update", false, "write the fixture of a new format; existing ones never change")

const fixture = "testdata/format1"

// recordFixture saves a log with a jump and a hole.
func recordFixture(t *testing.T) {
	century := func(c *jetstream.Config) { c.MaxAge = 100 * 365 * 24 * time.Hour }
	node := newNode(t)
	node.fill(4, century)
	node.stop()
	damage(t, node.dir, 1)
	node = nodeOn(t, node.dir)
	node.fill(6, century)
	mustDo(t, os.MkdirAll(filepath.Dir(fixture), 0o755))
	must(Save(t.Context(), Running(node.Address), fixture+".backup", noProgress))
	mustDo(t, os.WriteFile(fixture+".json", append(must(json.MarshalIndent(node.records(), "", "  ")), '\n'), 0o644))
}

// Every later release must restore this file.
func TestBackupOfFormat1Opens(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat(fixture + ".backup"); err != nil && *update {
		recordFixture(t)
	}
	f, err := Open(t.Context(), fixture+".backup", noProgress)
	mustDo(t, err)
	defer f.Close()
	if f.Messages != 6 || !f.HasHoles || f.MaxAgeSeconds != 100*365*86400 || !slices.Equal(f.Channels, []string{"/a/*"}) {
		t.Errorf("got the summary %+v", f.Summary)
	}
	var want []store.Record
	mustDo(t, json.Unmarshal(must(os.ReadFile(fixture+".json")), &want))
	to := newNode(t)
	mustDo(t, to.restore(f, false))
	to.mustHave(want)
}

// Every later release must restore this file too. It has single records, and then packs.
func TestBackupWithPacksOpens(t *testing.T) {
	t.Parallel()
	const path = fixture + "-packed"
	if _, err := os.Stat(path + ".backup"); err != nil && *update {
		century := func(c *jetstream.Config) { c.MaxAge = 100 * 365 * 24 * time.Hour }
		old, node := newUnpackedNode(t), newNode(t)
		old.fill(2, century)
		must(Move(t.Context(), old.Address, node.Address, "", noProgress))
		node.fill(6, century)
		must(Save(t.Context(), Running(node.Address), path+".backup", noProgress))
		mustDo(t, os.WriteFile(path+".json", append(must(json.MarshalIndent(node.records(), "", "  ")), '\n'), 0o644))
	}
	f, to := must(Open(t.Context(), path+".backup", noProgress)), newNode(t)
	defer f.Close()
	var want []store.Record
	mustDo(t, json.Unmarshal(must(os.ReadFile(path+".json")), &want))
	mustDescribe(t, f.Summary, want, true)
	mustDo(t, to.restore(f, false))
	to.mustHave(want)
}

func readAll(data []byte) (t tally, err error) {
	h, t, err := check(iotest.HalfReader(bytes.NewReader(data)), noProgress)
	h.summary(t)
	return t, err
}

func TestEveryCutAndEveryChangedByteIsRefused(t *testing.T) {
	t.Parallel()
	whole := must(os.ReadFile(fixture + ".backup"))
	for i := range whole {
		changed := bytes.Clone(whole)
		changed[i] ^= 1
		for what, data := range map[string][]byte{"cut": whole[:i], "changed": changed} {
			if _, err := readAll(data); err == nil || (i >= len(firstLine) && !errors.Is(err, errChanged)) {
				t.Fatalf("%s at %d: %v", what, i, err)
			}
		}
	}
	_, err := readAll(append(bytes.Clone(whole), 0))
	mustFail(t, err, "cut or changed")
	_, err = readAll(bytes.Replace(whole, []byte("1\n"), []byte("2\n"), 1))
	mustFail(t, err, "use the release that made it")
}

func TestFileThatChangesAfterItsCheckIsNotLoaded(t *testing.T) {
	t.Parallel()
	path, data := filepath.Join(t.TempDir(), "backup"), must(os.ReadFile(fixture+".backup"))
	mustDo(t, os.WriteFile(path, data, 0o600))
	f := must(Open(t.Context(), path, noProgress))
	defer f.Close()
	mustDo(t, os.WriteFile(path, data[:len(data)-40], 0o600))
	to := newNode(t)
	mustFail(t, to.restore(f, false), "cut or changed")
	if info := to.info(); info != nil {
		t.Errorf("the store has %+v", info.State)
	}
}

func TestOnlyBackupsAreReadAndReplaced(t *testing.T) {
	t.Parallel()
	_, err := Open(t.Context(), t.TempDir(), noProgress)
	mustFail(t, err, "is a directory")
	_, err = writeFile(t.TempDir(), contents{}, noProgress)
	mustFail(t, err, "not a regular file")
	notes := filepath.Join(t.TempDir(), "notes")
	mustDo(t, os.WriteFile(notes, []byte("text"), 0o600))
	_, err = writeFile(notes, contents{}, noProgress)
	mustFail(t, err, "is not replaced")
}

// FuzzFile packs its input with a right checksum, or hardly any would reach the records.
func FuzzFile(f *testing.F) {
	whole := must(os.ReadFile(fixture + ".backup"))
	unpacker := must(zstd.NewReader(nil))
	defer unpacker.Close()
	f.Add(must(unpacker.DecodeAll(whole[len(firstLine):len(whole)-sha256.Size], nil)), true)
	f.Add(whole[len(firstLine):len(whole)-sha256.Size], false)
	f.Add([]byte("\xff\xff\xff\xff\xff\x7f"), true)
	packer := must(zstd.NewWriter(nil, zstd.WithWindowSize(window), zstd.WithEncoderConcurrency(1)))
	f.Fuzz(func(t *testing.T, body []byte, pack bool) {
		if pack {
			body = packer.EncodeAll(body, nil)
		}
		data := append([]byte(firstLine), body...)
		sum := sha256.Sum256(data)
		data = append(data, sum[:]...)
		first, err := readAll(data)
		if err != nil {
			return
		}
		var again bytes.Buffer
		var c contents
		mustDo(t, decode(bytes.NewReader(data), func(read contents) error {
			c = read
			_, err := encode(&again, c, noProgress)
			return err
		}))
		if second, err := readAll(again.Bytes()); err != nil || second != first || first.last > c.Last {
			t.Errorf("got %+v up to %d, and after a copy %+v and the error %v", first, c.Last, second, err)
		}
	})
}
