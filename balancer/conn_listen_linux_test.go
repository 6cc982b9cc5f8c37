package balancer

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// The balancer must not accept from a duplicate of that listener, as it does for its own program.
func TestEmbeddingProgramStopsServeByClosingItsListener(t *testing.T) {
	t.Parallel()
	b, err := New(quickConfig(), gossipOf())
	if err != nil {
		t.Fatal(err)
	}
	ln := testenv.Listen(t)
	served := make(chan error, 1)
	go func() { served <- b.Serve(t.Context(), ln) }()
	testenv.Dial(t, ln.Addr().String())
	until(t, "the balancer accepts", b.hasClients)
	ln.Close()
	if testenv.Receive(t, 20*time.Second, "the end of Serve", served) == nil {
		t.Error("Serve returned nil, want an error about its listener")
	}
}
