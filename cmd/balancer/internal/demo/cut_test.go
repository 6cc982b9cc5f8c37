package demo

import (
	"errors"
	"syscall"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// What a comet writes while it is being killed does not get out. Its peer gets a reset from the kernel instead.
func TestCutLetsNoGoodbyeOut(t *testing.T) {
	t.Parallel()
	peer, own := testenv.TCPPair(t)
	c := newCutter()
	conn, err := c.trackTCP(own)
	if err != nil {
		t.Fatal(err)
	}
	c.resetAll(func() {
		if _, err := conn.Write([]byte("goodbye")); !errors.Is(err, errCut) {
			t.Errorf("the write got %v, want %v", err, errCut)
		}
	})
	if n, err := peer.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the peer got %d bytes and %v, want a reset", n, err)
	}
}
