package comet

import (
	"errors"
	"testing"
	"time"

	"github.com/halleycomet/halley/comet/internal/journal"
	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/test/memstore"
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

func TestAppendsWaitOnlyForACometThatMayHaveTheSameLog(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		log := memstore.New().Conn()
		d := &durable{journal: journal.New(journal.Config{Store: log})}
		check := func(peersLog string, want error) {
			t.Helper()
			d.peers.bySession = map[*session]storePeer{new(session): {storeReport: storeReport{Log: peersLog, Stranded: true}}}
			if err := d.checkNoPeerIsStranded(); !errors.Is(err, want) {
				t.Errorf("with the logs %q and %q: got the error %v, want %v", d.journal.KnownIdentity().Log, peersLog, err, want)
			}
		}
		check("any, before the store has responded", errPeerStranded)
		check(d.journal.Identity(t.Context()).Log, errPeerStranded)
		check("another", nil)
	})
}
