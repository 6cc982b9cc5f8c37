package backup

import (
	"context"
	"maps"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/comet/store/jetstream"
	"github.com/halleycomet/halley/internal/store/natslog"
	"github.com/halleycomet/halley/internal/test/storetest"
)

func (s site) moveTo(to site) error {
	_, err := Move(s.Context(), s.Address, to.Address, "the new place", noProgress)
	return err
}

func TestMoveLosesNothingAndCausesNoGap(t *testing.T) {
	t.Parallel()
	from, to := newNode(t), newNATS(t, &server.Options{})
	old := from.fill(10, func(c *jetstream.Config) { c.MaxAge = 48 * time.Hour })
	before := storetest.Span(t, old)
	coverage := must(old.Declare(t.Context(), []string{"/a/*"}))
	var confirmed []store.Record
	var publishing sync.WaitGroup
	publishing.Go(func() {
		for i := 10; ; i++ {
			r := entry(i).Record
			if r.Position, _ = old.Append(t.Context(), entry(i).Key, r); r.Position == 0 {
				return
			}
			confirmed = append(confirmed, r)
		}
	})
	mustDo(t, from.moveTo(to))
	publishing.Wait()
	awaitError(t, old, natslog.ErrMoved)

	comet, _ := to.comet()
	got := storetest.ReadAll(t, comet, before.End, "/**")
	storetest.Same(t, "the confirmed records", got[:min(len(got), len(confirmed))], confirmed)
	span, age := storetest.Span(t, comet), to.info().Config.MaxAge
	if span.Log != before.Log || span.Start != before.Start || age != 48*time.Hour || !maps.Equal(must(comet.Declare(t.Context(), []string{"/a/*"})), coverage) {
		t.Errorf("got %+v and the age %v after %+v, or another coverage", span, age, before)
	}

	if err := from.alter(opened(from.info().Config)); !natslog.HasCode(err, natslog.CodeSubjectsTaken) {
		t.Errorf("a comet's late update gives %v, want that NATS refuses it", err)
	}
	stranger := newNode(t)
	stranger.fill(0)
	mustFail(t, stranger.moveTo(from), "messages, but must be empty")
	mustDo(t, from.moveTo(to))
	mustFail(t, from.moveTo(newNode(t)), "has moved before, to the new place")
	from.stop()
	old, _ = nodeOn(t, from.dir).comet()
	awaitError(t, old, natslog.ErrMoved)
}

func TestMoveBackReopensTheOldStore(t *testing.T) {
	t.Parallel()
	from, to := newNode(t), newNode(t)
	comet := from.fill(10)
	follower, want := storetest.Follow(t, comet, storetest.Span(t, comet).Start, nil), from.records()
	mustDo(t, from.moveTo(to))
	mustDo(t, to.moveTo(from))
	awaitError(t, comet, nil)
	want = append(want, storetest.Append(t, comet, "/a/b", "back"))
	storetest.Same(t, "Follow", follower.Wait(t, len(want)), want)
}

func TestMovedStoreIsReopenedWithAGapIfTheNewOneIsGone(t *testing.T) {
	t.Parallel()
	from := newNode(t)
	comet := from.fill(10)
	follower, want := storetest.Follow(t, comet, storetest.Span(t, comet).End, nil), from.records()
	mustDo(t, from.moveTo(newNode(t)))
	_, err := MarkRestored(t.Context(), from.Address, false, noProgress)
	mustFail(t, err, "the new place; bring it back")
	must(MarkRestored(t.Context(), from.Address, true, noProgress))
	from.mustHave(want)
	follower.Expires(t)
}

func TestMoveRefusesAStoreThatIsNotNew(t *testing.T) {
	t.Parallel()
	from, withMessages, inUse := newNode(t), newNode(t), newNode(t)
	comet := from.fill(0)
	withMessages.fill(3)
	inUse.fill(0)
	l := inUse.link()
	l.AnnounceUse(l.conn) // on a slow machine, the comet may be between two connections
	must(l.conn.RTT())
	for want, to := range map[string]site{"same store": from, "3 messages": withMessages, "comets are using": inUse} {
		mustFail(t, from.moveTo(to), want)
	}
	storetest.Append(t, comet, "/a/b", "still open")
}

func TestMoveThatFailsOpensTheOldStoreAgain(t *testing.T) {
	t.Parallel()
	for name, disturb := range map[string]func(from site, stop func()){
		"it is interrupted": func(_ site, stop func()) { stop() },
		"somebody opens the old store": func(from site, _ func()) {
			mustDo(from, from.adoptingLink().open(from.Context(), from.info().Config))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			from, to := newNode(t), newNode(t)
			from.fill(10)
			want := from.records()
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			_, err := Move(ctx, from.Address, to.Address, "", at("loading", func() { disturb(from, stop) }))
			mustFail(t, err, "the old store is open")
			from.mustHave(want)
			refused, _ := to.comet()
			awaitError(t, refused, natslog.ErrRestoring)
			mustDo(t, from.moveTo(to))
			to.mustHave(want)
		})
	}
}

func TestMoveThatWasKilledSucceedsWhenRepeated(t *testing.T) {
	t.Parallel()
	for name, beforeTheKill := range map[string]func(context.Context, move) error{
		"after the closing": func(ctx context.Context, m move) error {
			_, err := m.closeSource(ctx)
			return err
		},
		"before the opening": func(ctx context.Context, m move) error {
			_, err := m.transfer(ctx, must(m.source.info(ctx)))
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			from, to := newNode(t), newNode(t)
			from.fill(10)
			want := from.records()
			mustDo(t, beforeTheKill(t.Context(), move{from.link(), to.link(), "", "killed"}))
			_, err := Save(t.Context(), Running(from.Address), t.TempDir()+"/backup", noProgress)
			mustFail(t, err, "move")
			mustDo(t, from.moveTo(to))
			to.mustHave(want)
		})
	}
}

func TestLogThatHasGrownFromACopyDoesNotReplaceTheMovedOne(t *testing.T) {
	t.Parallel()
	from, copied := newNode(t), t.TempDir()
	from.fill(3)
	from.stop()
	mustDo(t, os.CopyFS(copied, os.DirFS(from.dir)))
	from = nodeOn(t, from.dir)
	from.fill(5)
	mustDo(t, from.moveTo(newNode(t)))
	grown := nodeOn(t, copied)
	grown.fill(10)
	mustFail(t, grown.moveTo(from), "or a copy of it")
}

func TestNothingExpiresWhileALogMoves(t *testing.T) {
	t.Parallel()
	from := newNode(t)
	from.fill(3)
	s := must(Move(t.Context(), from.Address, newNode(t).Address, "", at("loading", func() {
		if age := from.info().Config.MaxAge; age != 0 {
			t.Errorf("the old store has the limit %v, want none", age)
		}
	})))
	if s.MaxAgeSeconds != jetstream.DefaultMaxAge.Seconds() {
		t.Errorf("got %+v, want the former limit", s)
	}
}
