package backup

import (
	"errors"
	"reflect"
	"testing"

	"github.com/halleycomet/halley/internal/store/natslog"
	"github.com/halleycomet/halley/internal/test/storetest"
)

// A command is suspended at some step, the operator restores the store with a second one, and comets publish again.
func TestSuspendedCommandLeavesAnotherLogAlone(t *testing.T) {
	t.Parallel()
	nothing := func() error { return nil }
	for name, run := range map[string]func(s site, l *link, f *File, suspend func()) error{
		"before it closes the log": func(s site, l *link, _ *File, suspend func()) error {
			mustDo(s, l.adopt(s.info()))
			suspend()
			_, err := l.vacate(s.Context(), acceptAny, nothing)
			return err
		},
		"before it deletes the log": func(s site, l *link, _ *File, suspend func()) error {
			_, err := l.vacate(s.Context(), acceptAny, func() error { suspend(); return nil })
			return err
		},
		"before it gives up": func(s site, l *link, _ *File, suspend func()) error {
			former, replicas := s.info(), 0
			must(l.closeAndGuard(s.Context(), acceptAny, &replicas))
			suspend()
			return l.open(s.Context(), former.Config)
		},
		"before it opens its copy": func(s site, l *link, f *File, suspend func()) error {
			loaded := must(l.load(s.Context(), f.contents, must(l.vacate(s.Context(), acceptAny, nothing))))
			suspend()
			return l.markAndOpen(s.Context(), loaded, 0)
		},
		"before a move closes the log": func(s site, l *link, _ *File, suspend func()) error {
			mustDo(s, l.adopt(s.info()))
			suspend()
			_, err := move{source: l}.closeSource(s.Context())
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newNode(t)
			comet, stop := s.comet()
			storetest.Append(t, comet, "/a/b", "saved")
			f := s.save()
			var check func()
			err := run(s, s.link(), f, func() {
				mustDo(t, s.restore(f, true))
				awaitError(t, comet, nil)
				storetest.Append(t, comet, "/a/b", "after the second command")
				stop()
				records, cfg := s.records(), s.info().Config
				check = func() {
					if got := s.info(); got == nil || !reflect.DeepEqual(got.Config, cfg) {
						t.Fatalf("got the log %+v, want the configuration %+v", got, cfg)
					}
					s.mustHave(records)
				}
			})
			if !errors.Is(err, errInterfered) {
				t.Errorf("got the error %v, want %v", err, errInterfered)
			}
			check()
		})
	}
}

// The log keeps its ID here, and is closed again when the first command continues.
func TestSuspendedMoveDoesNotOpenALogThatAnotherHasClosed(t *testing.T) {
	t.Parallel()
	s := newNode(t)
	s.fill(3)
	first, second := move{source: s.link()}, move{source: s.link()}
	must(first.closeSource(t.Context()))
	closed := must(second.closeSource(t.Context()))
	if err := first.reopenSource(t.Context()); !errors.Is(err, errInterfered) || stampOf(s.info()) != stampOf(closed) {
		t.Errorf("got the error %v and the log %+v, want that it stays %+v", err, stampOf(s.info()), stampOf(closed))
	}
}

// The trial load of the first command has the name of the second one's guard, without which comets would begin an empty log.
func TestSuspendedRestoreLeavesAnotherOnesGuardAlone(t *testing.T) {
	t.Parallel()
	s := newNode(t)
	s.fill(3)
	f, old, first, second := s.save(), s.info(), s.adoptingLink(), s.link()
	must(second.vacate(t.Context(), acceptAny, func() error { return nil }))
	err := first.tryLoad(t.Context(), f.contents, old.Config)
	if guard := must(second.findGuard(t.Context())); !errors.Is(err, errInterfered) || guard == nil {
		t.Errorf("got the error %v and the guard %v, want %v and that the guard stays", err, guard, errInterfered)
	}
}

func TestRepeatedCommandOutlastsALostDeletion(t *testing.T) {
	t.Parallel()
	s := newPlainNATS(t)
	l, killed, requests := s.link(), loadedBy(s.link()), 0
	killed.serve(s)
	s.script(natslog.APISubject("DELETE", l.Stream), func([]byte) any {
		if requests++; requests == 1 {
			return failure(passingCodes[1])
		}
		return struct{}{}
	})
	mustDo(t, l.adopt(&killed.info))
	mustDo(t, l.delete(t.Context(), l.Stream))
}

func TestRestOfAnUploadMayDisappearByItself(t *testing.T) {
	t.Parallel()
	s := newPlainNATS(t)
	l, killed := s.link(), loadedBy(s.link())
	mustDo(t, l.adopt(&killed.info))
	mustDo(t, l.adopt(nil))
}
