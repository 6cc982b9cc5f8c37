//go:build e2e

package java

import (
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
)

// A player at the comet waits for a game that does not exist yet at the Java server, where links may not create it.
func TestCometHearsWhatAJavaServerShares(t *testing.T) {
	proc.Slow(t)
	t.Parallel()
	c := cloud.New(t)
	overlapping := []string{"/game/*", "/game/**"}
	j := peer.StartJava(t, "java", c.Secret, overlapping, nil, "--guard", "/game/")
	m := c.Comet("comet-1", "--oort", j.URL, "--oort-channels", "/listed")
	joined(t, j, m, m.URL())

	player := wire.New(t, m.URL())
	player.MustHandshake()
	for _, channel := range []string{"/game/17", "/local", "/listed"} {
		player.MustSubscribe(channel)
	}
	player.Listen()

	host := clientAt(t, j.URL)
	host.MustPublish("/local", `"private"`)
	host.MustPublish("/game/17", `"e4"`)
	host.MustPublish("/listed", `"end"`)
	player.Await(proc.Patience, "/listed", `"end"`)
	if n := player.Count("/game/17", `"e4"`); n != 1 {
		t.Errorf("the player got the move %d times, want once", n)
	}
	if n := player.Count("/local", `"private"`); n != 0 {
		t.Errorf("the player got the message of a channel that the server does not share %d times, want never", n)
	}
}
