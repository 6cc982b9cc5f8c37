package backup

import (
	"errors"
	"testing"

	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/store/natslog"
	"github.com/halleycomet/halley/internal/test/storetest"
)

// saveAsFormerRelease creates the helper stream as an erasure of release 0.11.0 does, with one chunk.
func (l *link) saveAsFormerRelease(t *testing.T, subject string) {
	cfg := js.StreamConfig{Name: l.helperStream(), Subjects: []string{subject}, MaxBytes: 1 << 20}
	mustDo(t, l.call(t.Context(), "CREATE", cfg.Name, cfg, nil))
	must(l.conn.Request(subject, []byte("saved"), storetest.Patience))
}

func TestNoCommandTouchesAnInterruptedErasureOfTheFormerRelease(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ hasLog, hasGuard bool }{"closed": {true, true}, "deleted": {false, true}, "loaded": {true, false}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, other := newNode(t), newNode(t)
			other.fill(1)
			comet, stop := s.comet()
			storetest.Append(t, comet, "/a/x", "kept")
			stop()
			l := s.link()
			cfg := l.closed(s.info().Config, natslog.Restoring)
			cfg.Metadata[erasingKey] = "24h0m0s"
			mustDo(t, s.alter(cfg))
			if c.hasGuard {
				l.saveAsFormerRelease(t, l.guardSubjects()[0])
			}
			if !c.hasLog {
				mustDo(t, l.call(t.Context(), "DELETE", l.Stream, nil, nil))
			}
			_, erased := Erase(t.Context(), s.Address, Selection{Channels: []string{"/**"}}, false, noProgress)
			_, marked := MarkRestored(t.Context(), s.Address, true, noProgress)
			_, moved := Move(t.Context(), other.Address, s.Address, "there", noProgress)
			for command, err := range map[string]error{"erase": erased, "mark": marked, "move": moved, "restore": s.restore(other.save(), true)} {
				if !errors.Is(err, errErasing) {
					t.Errorf("%s: got the error %v, want %v", command, err, errErasing)
				}
			}
			if guard, log := must(l.findGuard(t.Context())), s.info(); (guard != nil) != c.hasGuard || (log != nil) != c.hasLog {
				t.Errorf("got the guard %v and the log %v, want %+v", guard, log, c)
			}
		})
	}
}

func TestErasureDeletesACopyBesideAnOpenLog(t *testing.T) {
	t.Parallel()
	s := newNode(t)
	s.fill(1)
	l := s.link()
	l.saveAsFormerRelease(t, l.helperStream()+".save")
	must(Erase(t.Context(), s.Address, Selection{Users: []string{"nobody"}}, false, noProgress))
	mustFail(t, l.call(t.Context(), "INFO", l.helperStream(), nil, nil), "stream not found")
}
