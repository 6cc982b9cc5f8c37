package journal

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/memstore"
	"github.com/halleycomet/halley/internal/test/storetest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// A comet that stays with the former log has another store in the end, and needs its messages forwarded.
func TestFormerIDIsNamedOnlyForAWhile(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		log := memstore.New()
		s := log.Conn()
		before := storetest.Span(t, s)
		j := journalAt(s, before)
		log.MarkRestored()
		now := storetest.Span(t, s).Log
		for _, step := range []struct {
			after time.Duration
			want  Identity
		}{
			{0, Identity{Log: now, Former: before.Log}},
			{noticeTime - time.Second, Identity{Log: now, Former: before.Log}},
			{time.Second, Identity{Log: now}},
		} {
			time.Sleep(step.after)
			if _, err := j.refreshSpan(t.Context()); err != nil {
				t.Fatal(err)
			}
			if got := j.KnownIdentity(); got != step.want {
				t.Errorf("after a further %v, got %+v, want %+v", step.after, got, step.want)
			}
		}
	})
}
