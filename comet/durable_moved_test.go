package comet

import (
	"errors"
	"testing"
	"time"

	"github.com/halleycomet/halley/comet/internal/journal"
	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestStrandedCometWaitsFromTheFirstRestartOfAnother(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		var st stranding
		for i, step := range []struct {
			err               error
			isReachedByOthers bool
			wait              time.Duration
			want              bool
		}{
			{errors.New("the store is away"), true, 0, false},
			{store.ErrMoved, false, 2 * restartTime, true},
			{store.ErrMoved, true, restartTime - time.Second, true},
			{store.ErrMoved, true, time.Second, false},
			{nil, false, 0, false},
			{store.ErrMoved, true, 0, true}, // A further move has its own time.
			{nil, false, 0, false},
		} {
			st.noteCheck(step.err, step.isReachedByOthers)
			time.Sleep(step.wait)
			if got := st.isStranded(); got != step.want {
				t.Errorf("after step %d, %+v, the comet is stranded: %t", i, step, got)
			}
		}
	})
}

func TestCometThatIsStrandedWithAnotherLogHoldsUpNoAppend(t *testing.T) {
	t.Parallel()
	d := &durable{journal: journal.New(journal.Config{})}
	for log, want := range map[string]error{d.journal.KnownIdentity().Log: errPeerStranded, "another": nil} {
		d.peers.bySession = map[*session]storePeer{new(session): {storeReport: storeReport{Log: log, Stranded: true}}}
		if err := d.checkNoPeerIsStranded(); !errors.Is(err, want) {
			t.Errorf("with the log %q: got the error %v, want %v", log, err, want)
		}
	}
}
