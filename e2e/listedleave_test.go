//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
)

// A balancer that has comets from a list does not hear their goodbye by gossip. Who shakes hands again with the cookie of a comet that
// leaves is at another all the same, and is refused nothing.
func TestListedCometLeaves(t *testing.T) {
	t.Parallel()
	c := cloud.New(t)
	comets := c.Comets(2)
	b := c.StaticBalancer("balancer", []string{"http://" + comets[0].Listen, "http://" + comets[1].Listen})
	b.Covers(comets...)
	w := wire.New(t, b.URL())
	shake, err := w.Post(t.Context(), `[{"channel":"/meta/handshake","version":"1.0","supportedConnectionTypes":["long-polling"]}]`)
	if err != nil || len(shake.Messages) != 1 || !shake.Messages[0].Successful {
		t.Fatalf("%+v, %v", shake, err)
	}
	w.ClientID = shake.Messages[0].ClientID
	w.Cookie, _, _ = strings.Cut(shake.Header.Get("Set-Cookie"), ";")
	w.MustSubscribe("/waits")
	leaves := owner(t, comets, w.ClientID)

	// Its message waits for its next connect, and the comet for that.
	w.MustPublish("/waits", `"x"`)
	leaves.Signal(syscall.SIGTERM)
	direct := wire.New(t, leaves.URL())
	proc.Until(t, proc.Patience, "the comet leaves", func() error {
		if m, err := direct.Handshake(); err != nil || m.Successful {
			return fmt.Errorf("%+v, %v", m, err)
		}
		return nil
	})
	if w.MustHandshake(); leaves.Holds(w.ClientID) {
		t.Errorf("the comet that leaves has made session %s", w.ClientID)
	}
}
