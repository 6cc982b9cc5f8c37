package sessions

import (
	"fmt"
	"testing"
	"time"
)

const comet = "BBBBBBBB"

func clientID(n int) string { return fmt.Sprintf("AAAAAAAA%022d", n) }

func TestOnlySessionsInUseAreKept(t *testing.T) {
	t.Parallel()
	var table Moved
	used, unused := clientID(1), clientID(2)
	table.Remember(used, comet)
	table.Remember(unused, comet)
	for i := range 3 {
		table.Sweep(time.Now().Add(time.Duration(i) * (generationTime + time.Second)))
		if got, ok := table.Find(used); !ok || string(got[:]) != comet {
			t.Fatalf("after %d sweeps, the session is at %q", i+1, got)
		}
	}
	if _, ok := table.Find(unused); ok {
		t.Error("a session that nobody has asked for is still known")
	}
}

func TestMovedIsBounded(t *testing.T) {
	t.Parallel()
	var table Moved
	for n := range 2*maxGeneration + 1 {
		table.Remember(clientID(n), comet)
	}
	table.Remember("not a clientId", comet)
	if n := len(table.newer) + len(table.older); n != maxGeneration+1 {
		t.Errorf("the table has %d entries", n)
	}
}
