package backup

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/halleycomet/halley/internal/test/storetest"
)

func TestErasureInABackupInTheTemporaryFolder(t *testing.T) {
	s := newNode(t)
	p, path := s.plant(), must(filepath.EvalSymlinks(s.save().path))
	t.Setenv("TMPDIR", filepath.Dir(path)+"/")
	mustDo(t, must(createPartial(filepath.Dir(path), path)).Close())
	must(EraseInFile(t.Context(), path, p.selection, false, noProgress))
}

func TestErasureInABackup(t *testing.T) {
	t.Parallel()
	s, to := newNode(t), newNode(t)
	p, path := s.plant(), s.save().path
	whole := must(os.ReadFile(path))
	linked := filepath.Join(t.TempDir(), "link")
	mustDo(t, os.Symlink(filepath.Dir(path), linked))
	mustDo(t, must(createPartial(linked, filepath.Join(linked, filepath.Base(path)))).Close()) // A killed command has left it.
	if r := must(EraseInFile(t.Context(), path, p.selection, true, noProgress)); r.Messages != 3 || !slices.Equal(must(os.ReadFile(path)), whole) {
		t.Errorf("a dry run gives %+v, or has changed the file", r)
	}
	if r := must(EraseInFile(t.Context(), path, p.selection, false, noProgress)); r.Messages != 3 || len(must(os.ReadDir(filepath.Dir(path)))) != 1 {
		t.Errorf("got %+v, or a further file", r)
	}
	f := must(Open(t.Context(), path, noProgress))
	defer f.Close()
	mustDo(t, to.restore(f, false))
	to.mustHave(p.kept)
	to.mustLack(p.traces...)
}

func TestPartialFileDoesNotReplaceAWholeBackup(t *testing.T) {
	t.Parallel()
	s := newNode(t)
	c := s.fill(1)
	older := must(os.ReadFile(s.save().path))
	storetest.Append(t, c, "/a/x", "newer")
	path := must(filepath.EvalSymlinks(s.save().path))
	partial := must(createPartial(filepath.Dir(path), path))
	must(partial.Write(older))
	mustDo(t, partial.Close())
	must(EraseInFile(t.Context(), path, Selection{Users: []string{"nobody"}}, false, noProgress))
	if got := must(checkFile(path, noProgress)).Messages; got != 2 {
		t.Errorf("the backup has %d messages, want 2", got)
	}
}

// Where a file cannot be renamed, the new backup is copied over the old one.
func TestErasureFinishesABackupThatWasHalfCopied(t *testing.T) {
	t.Parallel()
	s := newNode(t)
	p, path := s.plant(), must(filepath.EvalSymlinks(s.save().path))
	whole, partial := must(os.ReadFile(path)), must(createPartial(filepath.Dir(path), path))
	must(partial.Write(whole))
	mustDo(t, partial.Close())
	mustDo(t, os.Truncate(path, int64(len(whole)/2)))
	if r := must(EraseInFile(t.Context(), path, p.selection, false, noProgress)); r.Messages != 3 || len(must(os.ReadDir(filepath.Dir(path)))) != 1 {
		t.Errorf("got %+v, or a further file", r)
	}
	if got := must(checkFile(path, noProgress)).Messages; got != 4 {
		t.Errorf("the backup has %d messages, want 4", got)
	}
}
