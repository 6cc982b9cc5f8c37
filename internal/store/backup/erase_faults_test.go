package backup

import (
	"context"
	"errors"
	"io"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"github.com/halleycomet/halley/comet/store/jetstream"
	"github.com/halleycomet/halley/internal/store/natslog"
	"github.com/halleycomet/halley/internal/test/storetest"
)

func TestKilledErasureLosesNothingAndIsFinishedByARepeat(t *testing.T) {
	t.Parallel()
	for _, step := range []string{"copying the last messages", "loading", "loaded"} {
		t.Run(step, func(t *testing.T) {
			t.Parallel()
			s := newNode(t)
			p, f := s.plant(), s.save()
			var killed sync.WaitGroup
			killed.Go(func() {
				l := must(connect(t.Context(), s.Address, func(now string, _, _ uint64) {
					if now == step || now == "loading" {
						runtime.Goexit()
					}
				}))
				defer l.close()
				mustDo(t, l.noteErasure(s.info()))
				saved, nodes, err := l.closeAndSave(t.Context(), s.info(), p.selection)
				if err == nil {
					err = l.replaceLog(t.Context(), saved, nodes) // With the context that Erase gives it, a goroutine would outlast the test.
				}
				t.Errorf("the command has ended with %v", err)
			})
			killed.Wait()
			if l := s.link(); step == "loaded" { // The next command is killed when it has deleted the guard.
				saved, _, err := l.findSaved(t.Context())
				mustDo(t, err)
				l.erasedMaxAge = saved.Config.MaxAge.String()
				must(l.load(t.Context(), must(l.savedContents(t.Context(), saved)), vacancy{template: saved.Config}))
				mustDo(t, l.delete(t.Context(), l.helperStream()))
			}
			_, err := MarkRestored(t.Context(), s.Address, true, noProgress)
			mustFail(t, err, "repeat comet store-erase")
			_, err = Erase(t.Context(), s.Address, p.selection, true, noProgress)
			mustFail(t, err, "repeat that command")
			_, err = Send(t.Context(), stoppedIn(s.dir), io.Discard, noProgress)
			mustFail(t, err, "repeat that command")
			if s.restore(f, false) == nil {
				t.Fatal("a restore has replaced the log without --replace")
			}
			if step == "loading" { // Only the guard has the messages now.
				from := newNode(t)
				from.fill(1)
				_, err = Move(t.Context(), from.Address, s.Address, "there", noProgress)
				mustFail(t, err, "repeat comet store-erase")
			}
			if r := s.erase(p.selection); r.Messages != 3 && step != "loaded" {
				t.Errorf("the repeat gives %+v, want 3 messages", r)
			}
			s.mustHave(p.kept)
			s.mustLack(p.traces...)
			if age := s.info().Config.MaxAge; age != jetstream.DefaultMaxAge {
				t.Errorf("got the limit %v", age)
			}
		})
	}
}

func TestInterruptedErasureOpensTheLogAgain(t *testing.T) {
	t.Parallel()
	s := newNode(t)
	p := s.plant()
	for _, step := range []string{"copying", "copying the last messages"} {
		ctx, interrupt := context.WithCancel(t.Context())
		_, err := Erase(ctx, s.Address, p.selection, false, at(step, interrupt))
		mustFail(t, err, "nothing was changed")
		s.mustHave(p.all)
		if l := s.link(); l.call(t.Context(), "INFO", l.helperStream(), nil, nil) == nil {
			t.Errorf("the backup stays after an interrupt while %s", step)
		}
	}
	ctx, interrupt := context.WithCancel(t.Context())
	_, err := Erase(ctx, s.Address, p.selection, false, at("loading", interrupt))
	mustFail(t, err, "the log no longer has the messages")
	s.mustHave(p.kept)
}

// The other command has saved the log without other messages, and was then killed.
func TestErasureDoesNotContinueTheBackupOfAnother(t *testing.T) {
	t.Parallel()
	s := newNode(t)
	p := s.plant()
	_, err := Erase(t.Context(), s.Address, p.selection, false, at("closing the store", func() {
		other := s.adoptingLink()
		mustDo(t, other.noteErasure(s.info()))
		must(other.createHelper(t.Context(), []string{other.savingSubject()}, 1))
		mustDo(t, other.savePart(t.Context(), &savedLog{}, other.savingSubject(), other.contents(t.Context(), s.info()), Selection{}))
	}))
	mustFail(t, err, errOtherBackup.Error()+"; nothing was changed")
	s.mustHave(p.all)
}

func TestSuspendedErasureWritesNeitherIntoTheLogNorIntoAnotherBackup(t *testing.T) {
	t.Parallel()
	s := newNode(t)
	p, suspended, other := s.plant(), s.link(), s.link()
	resume := func() {
		t.Helper()
		mustFail(t, suspended.addToGuard(t.Context(), 1, &nats.Msg{Subject: suspended.guardSubjects()[0], Header: nats.Header{}}), errInterfered.Error())
	}
	resume()
	s.mustHave(p.all)
	mustDo(t, other.noteErasure(s.info()))
	saved, _, err := other.closeAndSave(t.Context(), s.info(), p.selection)
	mustDo(t, err)
	resume()
	mustDo(t, other.completeSaved(t.Context(), saved)) // It repeats this after a lost response.
	s.erase(p.selection)
	s.mustHave(p.kept)
}

// The other command may be about to delete the log, so its backup must stay.
func TestSuspendedErasureDoesNotOpenALogThatAnotherHasClosed(t *testing.T) {
	t.Parallel()
	s := newNode(t)
	p, other := s.plant(), s.link()
	_, err := Erase(t.Context(), s.Address, p.selection, false, at("searching", func() {
		mustDo(t, other.noteErasure(s.info()))
		_, _, err := other.closeAndSave(t.Context(), s.info(), p.selection)
		mustDo(t, err)
	}))
	mustFail(t, err, "nothing was changed")
	if _, isSaved, err := other.findSaved(t.Context()); !isSaved || !isInErasure(s.info()) {
		t.Errorf("the other's backup is gone, or its log is open (%v)", err)
	}
}

func TestErasureOpensItsLogIfAnotherHasWrittenIntoTheGuard(t *testing.T) {
	t.Parallel()
	s := newNode(t)
	p, other := s.plant(), s.link()
	_, err := Erase(t.Context(), s.Address, p.selection, false, at("copying the last messages", func() {
		must(other.conn.Request(other.guardSubjects()[0], nil, storetest.Patience))
	}))
	mustFail(t, err, "nothing was changed")
	s.mustHave(p.all)
}

// A node may fail while the open log is copied.
func TestErasureDoesNotCloseALogThatLacksANode(t *testing.T) {
	t.Parallel()
	s := newPlainNATS(t)
	l := s.link()
	n := loadedBy(l)
	n.info.Config = opened(n.info.Config)
	n.kill(1)
	n.serve(s)
	if _, err := l.closeAndGuard(t.Context(), l.noteErasure, new(int)); !errors.Is(err, errNodeMissing) {
		t.Errorf("got the error %v, want %v", err, errNodeMissing)
	}
}

// A log that is put back from a copy lacks records that the first part has, and gives their numbers to others.
func TestErasureDoesNotContinueItsBackupWithAnotherLog(t *testing.T) {
	t.Parallel()
	s := newNATS(t, &server.Options{})
	c, stop := s.comet()
	must(c.Declare(t.Context(), []string{"/a/*"}))
	first := storetest.Append(t, c, "/a/x", "first")
	storetest.Append(t, c, "/a/x", "second")
	stop()
	_, err := Erase(t.Context(), s.Address, Selection{Positions: []uint64{first.Position}}, false, at("closing the store", func() {
		l, info := s.link(), s.info()
		info.Config.FirstSeq = info.State.FirstSeq
		mustDo(t, l.call(t.Context(), "DELETE", l.Stream, nil, nil))
		mustDo(t, l.call(t.Context(), "CREATE", l.Stream, info.Config, nil))
	}))
	mustFail(t, err, errReplaced.Error()+"; nothing was changed")
}

func TestErasureNamesAMissingPermissionAndLeavesTheLogOpen(t *testing.T) {
	t.Parallel()
	const update = "$JS.API.STREAM.UPDATE.halley_restore-shop"
	further := []string{"$JS.API.STREAM.MSG.GET.halley_restore-shop", "halley_restore-shop.save", "halley.shop.log.>"}
	all := slices.Concat(restorePermissions, further, []string{"$JS.API.STREAM.MSG.GET.halley-shop", "$JS.API.DIRECT.GET.halley-shop"})
	for _, missing := range append(further, update, "none") {
		t.Run(missing, func(t *testing.T) {
			t.Parallel()
			allowed := slices.DeleteFunc(slices.Clone(all), func(p string) bool { return p == missing })
			s := newNATS(t, &server.Options{NoAuthUser: "all", Users: []*server.User{{Username: "all"}, {
				Username: "u", Password: "s3cret", Permissions: &server.Permissions{Publish: &server.SubjectPermission{Allow: allowed}},
			}}})
			p, limited := s.plant(), natslog.Address{URLs: []string{strings.Replace(s.URLs[0], "//", "//u:s3cret@", 1)}}
			if _, err := Erase(t.Context(), limited, p.selection, false, noProgress); missing == "none" {
				mustDo(t, err)
				s.mustHave(p.kept)
			} else {
				mustFail(t, err, `Permissions Violation for Publish to "`+strings.TrimSuffix(missing, ">"))
				s.mustHave(p.all)
			}
		})
	}
}
