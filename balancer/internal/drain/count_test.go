package drain

import (
	"testing"

	"github.com/halleycomet/halley/internal/web/movewire"
)

func TestWebSocketThatStaysOpenCountsWhenItsSessionHasLeft(t *testing.T) {
	run(t, nil, func(t *testing.T, f *fixture) {
		f.drain(f.a)
		expect := func(after string, want int64) {
			t.Helper()
			pass(2 * releaseOutcomeTime)
			if got := f.Status(f.a).Tunnels; got != want {
				t.Errorf("got %d moved clients after %s, want %d", got, after, want)
			}
		}
		f.NoteTunnelEnd(f.a, "socket")
		f.NoteSessionFound("", "socket", f.a, f.a)
		expect("the session was taken back", 0)
		f.NoteTunnelEnd(f.a, "socket")
		f.NoteSessionFound("", "socket", f.a, f.b)
		f.NoteSessionFound("", "socket", f.a, f.b)
		expect("its move", 1)
		f.NoteTunnelEnd(f.a, "another socket")
		expect("the failed move of another", 2)
	})
}

func TestClientThatIsReleasedAndThenDismissedCountsOnce(t *testing.T) {
	run(t, withMoves, func(t *testing.T, f *fixture) {
		f.drain(f.a)
		f.locked(func() { f.release = movewire.Result{Released: true} })
		f.PlanPoll(f.pollOf(1))
		f.locked(func() { f.release = movewire.Result{} })
		f.dismiss(f.pollOf(1))
		pass(2 * releaseOutcomeTime)
		f.locked(func() {
			if got := f.moved[byPoll]; got != 1 {
				t.Errorf("got %d moved clients in the metric, want 1", got)
			}
		})
	})
}
