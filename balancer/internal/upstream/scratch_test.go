package upstream

import "testing"

func TestReadsShrinkWhileClientsAreBehind(t *testing.T) {
	t.Parallel()
	for slow, want := range map[int]int{0: largeRead, maxSlowClients: largeRead, maxSlowClients + 1: smallFirstRead} {
		if got := len((&Scratch{SlowClients: slow}).readSpace(smallFirstRead)); got != want || got <= MaxLoopAnswer {
			t.Errorf("with %d slow clients, a read takes %d bytes, want %d", slow, got, want)
		}
	}
}

func TestFirstPartFollowsItsEditedHead(t *testing.T) {
	t.Parallel()
	for _, head := range []string{"h", "head", "a longer head"} {
		data := []byte("HEADbody and stray bytes")
		if got := (Part{before: data[:4], Bytes: data[4:8]}).WithHead([]byte(head), new([]byte)); string(got.Bytes) != head+"body" {
			t.Errorf("got %q, want %q", got.Bytes, head+"body")
		}
	}
}
