package backup

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/comet/store/jetstream"
	"github.com/halleycomet/halley/internal/store/natslog"
	"github.com/halleycomet/halley/internal/test/storetest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestRestoreUnderACometEndsItsReadingAndRaisesItsPositions(t *testing.T) {
	t.Parallel()
	s := newNode(t)
	comet := s.fill(10)
	want, f := s.records(), s.save()
	lost := storetest.Append(t, comet, "/a/b", "lost")
	follower := storetest.Follow(t, comet, lost.Position, nil)
	mustFail(t, s.restore(f, false), "11 messages, which only --replace deletes; nothing was changed")

	began := time.Now()
	saved, err := restore(t.Context(), f, s.Address, true, at("loading", func() {
		if closedFor := time.Since(began); closedFor < natslog.ClosedTime {
			t.Errorf("the log was closed for only %v", closedFor)
		}
		awaitError(t, comet, natslog.ErrRestoring)
		if s.info() != nil {
			t.Error("the comet has created a log")
		}
	}))
	if err != nil || saved != "" {
		t.Fatalf("got the error %v and the file %q", err, saved)
	}
	follower.Expires(t)
	s.mustHave(want)
	awaitError(t, comet, nil)
	if added := storetest.Append(t, comet, "/a/b", "added"); added.Position <= lost.Position {
		t.Errorf("the position %d follows %d", added.Position, lost.Position)
	}
}

func TestRestoreThatIsStoppedLeavesNoHalfLog(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		goOn func(site, *File) error
		want int
	}{
		"repeated": {func(s site, f *File) error { return s.restore(f, false) }, 2500},
		"given up": {func(s site, _ *File) error {
			_, err := MarkRestored(s.Context(), s.Address, true, noProgress)
			return err
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newNode(t)
			comet := s.fill(2500)
			want, f := s.records(), s.save()
			ctx, stop := context.WithCancel(t.Context())
			_, err := restore(ctx, f, s.Address, true, at("loading", stop))
			mustFail(t, err, "stays closed")
			awaitError(t, comet, natslog.ErrRestoring)
			_, err = MarkRestored(t.Context(), s.Address, false, noProgress)
			mustFail(t, err, "repeat that command")
			mustDo(t, c.goOn(s, f))
			awaitError(t, comet, nil)
			s.mustHave(want[:c.want])
		})
	}
}

// Only a comet's append can reach the log between the command's first look and the closing.
func TestLogThatGetsAMessageWhileItIsClosedIsOpenedAgain(t *testing.T) {
	t.Parallel()
	s := newNode(t)
	comet := s.fill(0)
	refusal := errors.New("it has a message")
	_, err := s.link().vacate(t.Context(), func(info *js.StreamInfo) error {
		if info.State.Msgs > 0 {
			return refusal
		}
		storetest.Append(t, comet, "/a/b", "just in time")
		return nil
	}, func() error { return nil })
	if !errors.Is(err, refusal) {
		t.Fatal(err)
	}
	awaitError(t, comet, nil)
	storetest.Append(t, comet, "/a/b", "later")
	if got := s.records(); len(got) != 2 {
		t.Errorf("the log has %+v", got)
	}
}

func TestStoreWithoutRoomForBothLogsSavesItsOwnFirst(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		limit   int64
		wantErr string
	}{"the file fits alone": {2 << 20, ""}, "the file does not fit": {8 << 20, "the store has its former messages again"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			from, to := newNode(t), newNATS(t, &server.Options{JetStreamMaxStore: 3 << 20})
			from.fill(10, func(cfg *jetstream.Config) { cfg.MaxBytes = c.limit })
			to.fill(20, func(cfg *jetstream.Config) { cfg.MaxBytes = 2 << 20 })
			f, want := from.save(), to.records()
			saved, err := restore(t.Context(), f, to.Address, true, noProgress)
			if c.wantErr == "" {
				mustDo(t, err)
				want = from.records()
			} else {
				mustFail(t, err, c.wantErr)
			}
			to.mustHave(want)
			former := must(Open(t.Context(), saved, noProgress))
			defer former.Close()
			if former.Messages != 20 || filepath.Dir(saved) != filepath.Dir(f.file.Name()) {
				t.Errorf("%s has %+v", saved, former.Summary)
			}
		})
	}
}

func TestLogStaysIfItCanBeNeitherKeptNorSaved(t *testing.T) {
	t.Parallel()
	s := newNATS(t, &server.Options{JetStreamMaxStore: 3 << 20})
	s.fill(20, func(cfg *jetstream.Config) { cfg.MaxBytes = 2 << 20 })
	f, want := s.save(), s.records()
	mustDo(t, os.RemoveAll(filepath.Dir(f.file.Name())))
	mustFail(t, s.restore(f, true), "saving its own has failed")
	s.mustHave(want)
}

func TestBackupOlderThanItsRetentionIsRestoredWhole(t *testing.T) {
	t.Parallel()
	f := must(Open(t.Context(), fixture+".backup", noProgress))
	defer f.Close()
	f.contents.MaxAge = time.Second
	to := newNode(t)
	mustDo(t, to.restore(f, false))
	if info := to.info(); info.State.Msgs != f.Messages || info.Config.MaxAge != 0 || must(to.link().summarize(t.Context(), info)).MaxAgeSeconds != 1 {
		t.Errorf("got %d of %d messages, with %+v", info.State.Msgs, f.Messages, info.Config)
	}
}

// These are the permissions that the package jetstream lists.
var restorePermissions = []string{
	"$JS.API.STREAM.INFO.halley-shop", "$JS.API.STREAM.UPDATE.halley-shop", "$JS.API.STREAM.DELETE.halley-shop",
	"$JS.API.STREAM.RESTORE.halley-shop", "$JS.SNAPSHOT.RESTORE.halley-shop.>",
	"$JS.API.STREAM.INFO.halley_restore-shop", "$JS.API.STREAM.CREATE.halley_restore-shop", "$JS.API.STREAM.DELETE.halley_restore-shop",
	"$JS.API.STREAM.RESTORE.halley_restore-shop", "$JS.SNAPSHOT.RESTORE.halley_restore-shop.>",
	"$JS.API.STREAM.UPDATE.halley_restore-shop", "halley_restore-shop.claim",
}

func TestMissingPermissionIsNamedAndDeletesNothing(t *testing.T) {
	t.Parallel()
	for i, missing := range append(slices.Clone(restorePermissions), "none") {
		t.Run(missing, func(t *testing.T) {
			t.Parallel()
			allowed := slices.DeleteFunc(slices.Clone(restorePermissions), func(p string) bool { return p == missing })
			s := newNATS(t, &server.Options{NoAuthUser: "all", Users: []*server.User{{Username: "all"}, {
				Username: "u", Password: "s3cret", Permissions: &server.Permissions{Publish: &server.SubjectPermission{Allow: allowed}},
			}}})
			comet := s.fill(3)
			f, want := s.save(), s.records()
			storetest.Append(t, comet, "/a/b", "after the backup")
			limited := s
			limited.URLs = []string{strings.Replace(s.URLs[0], "//", "//u:s3cret@", 1)}
			if i == len(restorePermissions) {
				mustDo(t, limited.restore(f, true))
			} else {
				want = s.records()
				mustFail(t, limited.restore(f, true), `Permissions Violation for Publish to "`+strings.TrimSuffix(missing, ">"))
			}
			s.mustHave(want)
		})
	}
}

func TestSecondCommandIsRefusedWhileOneRuns(t *testing.T) {
	t.Parallel()
	s := newNode(t)
	s.fill(10)
	want, f := s.records(), s.save()
	_, err := restore(t.Context(), f, s.Address, true, at("closing the store", func() {
		mustFail(t, s.restore(f, true), "another restore, move or erasure is using the store; nothing was changed")
		mustFail(t, s.moveTo(newNode(t)), "another restore, move or erasure")
	}))
	mustDo(t, err)
	s.mustHave(want)
}

func TestLogThatFillsItsStoreCanBeReplaced(t *testing.T) {
	t.Parallel()
	s := newNATS(t, &server.Options{JetStreamMaxStore: 1100 << 10})
	s.fill(2500, func(cfg *jetstream.Config) { cfg.MaxBytes = 1 << 20 })
	want := s.records()
	mustDo(t, s.restore(s.save(), true))
	if got := s.info().Config.MaxBytes; got != 1<<20 {
		t.Errorf("the restored log has the limit %d", got)
	}
	s.mustHave(want)
}

func TestSoundNATSPassesTheCheckOfItsConversion(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"NATS", "encrypting NATS"} {
		l := kinds[kind](t).link()
		mustDo(t, l.checkConversion(t.Context()))
		mustFail(t, l.call(t.Context(), "INFO", l.helperStream(), nil, nil), "stream not found")
	}
}

func TestRestoreKnowsWhatCometsWillDelete(t *testing.T) {
	t.Parallel()
	const refusal = "all 3 messages of the backup are older than the comets' store-max-age of 1d"
	ownNATS := func(t *testing.T) site { return newNATS(t, &server.Options{}) }
	for name, c := range map[string]struct {
		store              func(*testing.T) site
		fileAge, cometsAge time.Duration
		areStopped         bool
		refusal, notice    string
	}{
		"all are too old":               {store: newNode, fileAge: day, refusal: refusal},
		"in a NATS that hides its user": {store: ownNATS, fileAge: day, refusal: refusal},
		"a setting lowers the limit":    {store: newNode, fileAge: 9 * day, cometsAge: day, refusal: refusal},
		"a default does not":            {store: newNode, fileAge: 9 * day},
		"some are too old":              {store: newNode, fileAge: day, cometsAge: 60 * time.Hour, notice: "2 of the backup's 3 messages"},
		"none is too old":               {store: newNode, fileAge: day, cometsAge: 9 * day},
		"no comet runs":                 {store: newNode, fileAge: day, areStopped: true, notice: "3 of the backup's 3 messages"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, s := must(saveStopped(t, agedDirectory(t, 4*day, 3*day, 2*day), noProgress)), c.store(t)
			f.contents.MaxAge = c.fileAge
			comet, stop := s.comet(func(cfg *jetstream.Config) { cfg.MaxAge = c.cometsAge })
			storetest.Append(t, comet, "/a/b", "recent")
			before, l := s.records(), s.link()
			if c.areStopped {
				stop()
				testenv.Until(t, storetest.Patience, "the node has seen the comets go", func() bool { return !l.MayBeInUse(l.conn) })
			} else {
				l.AnnounceUse(l.conn) // on a slow machine, the comet may be between two connections
				must(l.conn.RTT())
			}
			notice := ""
			_, err := Restore(t.Context(), f, s.Address, RestoreOptions{Replace: true, Progress: noProgress, Notify: func(sentence string) {
				notice = sentence
				s.mustHave(before)
			}})
			if c.refusal != "" {
				mustFail(t, err, c.refusal)
				s.mustHave(before)
			} else if err != nil || !strings.HasPrefix(notice, c.notice) || (notice == "") != (c.notice == "") {
				t.Errorf("got the error %v and the notice %q, want %q", err, notice, c.notice)
			}
		})
	}
}
