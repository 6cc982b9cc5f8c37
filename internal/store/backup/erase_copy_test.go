package backup

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/store/natslog"
	"github.com/halleycomet/halley/internal/test/storetest"
)

// copyErasure is an erasure of the second of three messages in a user's NATS.
type copyErasure struct {
	site
	all, kept []store.Record
	selection Selection
	path      string
}

func newCopyErasure(s site) copyErasure {
	s.fill(3)
	all, path := s.records(), must(s.link().copyPath(s.info()))
	s.Cleanup(func() { mustDo(s, removeBackup(path)) })
	return copyErasure{s, all, []store.Record{all[0], all[2]}, Selection{Positions: []uint64{all[1].Position}}, path}
}

func (e copyErasure) run(ctx context.Context, progress Progress) (Erased, error) {
	return Erase(ctx, e.Address, e.selection, false, progress)
}

func (e copyErasure) mustEndWith(want []store.Record) {
	e.Helper()
	e.mustHave(want)
	if _, err := os.Stat(e.path); err == nil || findPartials(e.path) != nil {
		e.Errorf("%s or a partial file of it is left", e.path)
	}
}

// killAt ends an erasure without any of its cleaning up.
func (e copyErasure) killAt(step string) {
	var killed sync.WaitGroup
	killed.Go(func() {
		l := must(connect(e.Context(), e.Address, func(now string, _, _ uint64) {
			if now == step {
				runtime.Goexit()
			}
		}))
		defer l.close()
		_, err := l.eraseByCopy(e.Context(), e.selection)
		e.Errorf("the command has ended with %v", err)
	})
	killed.Wait()
}

func TestErasureByCopyKeepsPositionsAndSettings(t *testing.T) {
	t.Parallel()
	e := newCopyErasure(newNATS(t, &server.Options{}))
	comet, want := e.fill(0), e.info().Config
	follower := storetest.Follow(t, comet, e.all[2].Position, nil)
	var during store.Record
	var publisher sync.WaitGroup
	r, err := e.run(t.Context(), at("loading", func() {
		publisher.Go(func() { during = storetest.Append(t, comet, "/a/x", "while the log is closed") })
	}))
	publisher.Wait()
	if err != nil || r.Messages != 1 || during.Position != e.all[2].Position+1 {
		t.Fatalf("got %+v, %v and the next position %d, want 1 message and %d", r, err, during.Position, e.all[2].Position+1)
	}
	e.mustEndWith(append(e.kept, follower.Wait(t, 1)...))
	got := e.info().Config
	for _, key := range []string{natslog.ErasedKey, natslog.ErasedAtKey, natslog.WishesKey} {
		want.Metadata[key] = got.Metadata[key]
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got the settings %+v, want %+v", got, want)
	}
}

func TestErasureByCopyWithoutAMatchClosesNothingAndRemovesAnEarlierFile(t *testing.T) {
	t.Parallel()
	e := newCopyErasure(newNATS(t, &server.Options{}))
	e.selection = Selection{Users: []string{"nobody"}}
	must(Save(t.Context(), Running(e.Address), e.path, noProgress))
	mustDo(t, must(createPartial(filepath.Dir(e.path), e.path)).Close())
	must(e.run(t.Context(), at("closing the store", func() { t.Error("the log is closed") })))
	e.mustEndWith(e.all)
}

func TestErasureByCopyThatIsKilledBeforeItDeletesTheLogIsFinishedByARepeat(t *testing.T) {
	t.Parallel()
	e := newCopyErasure(newNATS(t, &server.Options{}))
	e.killAt("checking")
	must(e.run(t.Context(), noProgress))
	e.mustEndWith(e.kept)
}

func TestErasureByCopyThatIsKilledLaterNamesItsFile(t *testing.T) {
	t.Parallel()
	e := newCopyErasure(newNATS(t, &server.Options{}))
	e.killAt("loading")
	_, err := e.run(t.Context(), noProgress)
	mustFail(t, err, "give comet store-restore the file halley-erasure-*.backup")
	f := must(Open(t.Context(), e.path, noProgress))
	defer f.Close()
	mustDo(t, e.restore(f, false))
	e.mustHave(e.kept)
}

func TestInterruptedErasureByCopyLeavesTheLogOpen(t *testing.T) {
	t.Parallel()
	e := newCopyErasure(newNATS(t, &server.Options{}))
	ctx, interrupt := context.WithCancel(t.Context())
	_, err := e.run(ctx, at("checking", interrupt))
	mustFail(t, err, "the log is as it was")
	e.mustEndWith(e.all)
	ctx, interrupt = context.WithCancel(t.Context())
	_, _ = e.run(ctx, at("loading", interrupt)) // Only the log matters.
	e.mustEndWith(e.kept)
}

func TestErasureByCopyKeepsAMessageThatCameAfterTheClosing(t *testing.T) {
	t.Parallel()
	e := newCopyErasure(newNATS(t, &server.Options{}))
	_, err := e.run(t.Context(), at("checking", func() {
		must(e.link().conn.Request(e.info().Config.Subjects[0], []byte("late"), storetest.Patience))
	}))
	if messages := e.info().State.Msgs; !errors.Is(err, errLateAppend) || messages != 4 {
		t.Errorf("got %v and %d messages, want %v and 4", err, messages, errLateAppend)
	}
}

func TestErasureByCopyNeedsThePermissionsOfABackupAndARestore(t *testing.T) {
	t.Parallel()
	all := append(slices.Clone(restorePermissions), "$JS.API.STREAM.MSG.GET.halley-shop", "$JS.API.DIRECT.GET.halley-shop")
	for _, missing := range []string{"$JS.API.STREAM.RESTORE.halley-shop", "$JS.API.STREAM.DELETE.halley-shop", "none"} {
		t.Run(missing, func(t *testing.T) {
			t.Parallel()
			allowed := slices.DeleteFunc(slices.Clone(all), func(p string) bool { return p == missing })
			s := newNATS(t, &server.Options{NoAuthUser: "all", Users: []*server.User{{Username: "all"}, {
				Username: "u", Password: "s3cret", Permissions: &server.Permissions{Publish: &server.SubjectPermission{Allow: allowed}},
			}}})
			e := newCopyErasure(s)
			limited := natslog.Address{URLs: []string{strings.Replace(s.URLs[0], "//", "//u:s3cret@", 1)}}
			if _, err := Erase(t.Context(), limited, e.selection, false, noProgress); missing == "none" {
				mustDo(t, err)
				e.mustHave(e.kept)
			} else {
				mustFail(t, err, `Permissions Violation for Publish to "`+missing)
				e.mustHave(e.all)
			}
		})
	}
}

func TestRestoreSaysThatItsBackupIsOlderThanAnErasure(t *testing.T) {
	t.Parallel()
	e := newCopyErasure(newNATS(t, &server.Options{}))
	before := e.save()
	must(e.run(t.Context(), noProgress))
	for _, f := range []*File{e.save(), before} {
		notice := ""
		must(Restore(t.Context(), f, e.Address, RestoreOptions{Replace: true, Progress: noProgress, Notify: func(s string) { notice = s }}))
		if strings.Contains(notice, "older than the store's last erasure") != (f == before) {
			t.Errorf("got the notice %q for a backup with %d of 3 messages", notice, f.Messages)
		}
	}
	e.mustHave(e.all)
}
