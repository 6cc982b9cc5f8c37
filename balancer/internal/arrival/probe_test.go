package arrival

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestWhenAProbeIsDue(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		tracker, m := beginMove(t)
		client := Client{2: address}
		expectAfter := func(pause time.Duration, want bool, when string) {
			t.Helper()
			after(m, pause)
			if got := m.IsProbeDue(); got != want {
				t.Fatalf("%s: a probe is due: %t, want %t", when, got, want)
			}
		}
		fill(m)
		tracker.Note(client, "b", Sent)
		expectAfter(stallTime, false, "while a handshake hangs")
		endHanging := m.BeginClaim()
		endSlow := m.BeginClaim()
		expectAfter(stallTime/2, false, "soon after a claim")
		expectAfter(stallTime/2, true, "while claims hang")
		endSlow(true)
		expectAfter(stallTime/2, false, "while slow moves arrive")
		m.Depart(client, "a")
		m.BeginClaim()(false)
		expectAfter(stallTime/2, false, "soon after a probe has failed")
		expectAfter(stallTime/2, true, "when the move stands still again")
		m.Depart(client, "a")
		m.BeginClaim()(true)
		expectAfter(0, true, "after a prompt probe")
		endHanging(false)
		expectAfter(0, false, "when no claim is left")
	})
}
