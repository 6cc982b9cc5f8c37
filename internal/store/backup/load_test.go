package backup

import (
	"errors"
	"os"
	"testing"
	"time"

	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/store/natslog"
)

func TestLogStaysIfTheFileFailsItsTrial(t *testing.T) {
	t.Parallel()
	s := newNode(t)
	s.fill(10)
	want, f := s.records(), s.save()
	mustDo(t, os.Truncate(f.file.Name(), must(f.file.Stat()).Size()-40))
	mustFail(t, s.restore(f, true), "cut or changed; nothing was changed")
	s.mustHave(want)
}

// A clock that was ahead has raised the positions since the backup, so the present time does not lie above them.
func TestRestoreGoesOnAboveThePositionsOfTheReplacedLog(t *testing.T) {
	t.Parallel()
	s := newNode(t)
	comet, stop := s.comet()
	must(comet.Append(t.Context(), "", entry(0).Record))
	stop() // or it would mark the log itself
	end := func() uint64 {
		info := s.info()
		return must(natslog.ParseJumps(info.Config)).Span(info).End
	}
	f, info := s.save(), s.info()
	mustDo(t, natslog.JumpAtStart(info, time.Now().AddDate(1, 0, 0)))
	mustDo(t, s.link().update(t.Context(), info.Config))
	issued := end()
	mustDo(t, s.restore(f, true))
	if got := end(); got <= issued {
		t.Errorf("the log goes on after %d, want more than %d", got, issued)
	}
}

func TestMoveFailsIfTheClosedLogTakesAMessage(t *testing.T) {
	t.Parallel()
	from, to := newNode(t), newNode(t)
	from.fill(10)
	l := from.link()
	api := must(js.New(l.conn, js.WithDefaultTimeout(patience)))
	_, err := Move(t.Context(), from.Address, to.Address, "", at("loading", func() {
		must(api.Publish(t.Context(), from.info().Config.Subjects[0], []byte("late")))
	}))
	mustFail(t, err, "has changed during the move; the log has not moved")
	if source, target := from.info(), to.info(); source.State.Msgs != 11 || natslog.IsClosed(source.Config) || !natslog.IsClosed(target.Config) {
		t.Errorf("got the old store %+v and the new one %+v, want only the old one open, with 11 messages", source, target)
	}
}

// A request whose response is lost is sent again, and then finds the stream that it has begun.
func TestUploadBeginsAgainOnlyOverItsOwnStream(t *testing.T) {
	t.Parallel()
	s := newNode(t)
	s.fill(3)
	f, l := s.save(), newNode(t).link()
	v := must(l.vacate(t.Context(), func(*js.StreamInfo) error { return nil }, func() error { return nil }))
	cfg := l.configFor(f.contents.header, v.template)
	for range 2 {
		if records, err := l.upload(t.Context(), "", f.contents, cfg); err != nil || records != 3 {
			t.Fatalf("got %d records and the error %v", records, err)
		}
	}

	// While this command is suspended, another one opens a log.
	mustDo(t, l.open(t.Context(), cfg))
	if _, err := l.upload(t.Context(), "", f.contents, cfg); !errors.Is(err, errInterfered) || natslog.IsClosed(must(l.info(t.Context())).Config) {
		t.Errorf("got the error %v, want that the open log stays", err)
	}
}
