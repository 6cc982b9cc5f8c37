package fleet

import (
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// An NTLM login takes several requests without a cookie. It fails if one of them overflows to another server.
func TestConnectionLoginDoesNotOverflow(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(3))
		for user := range 300 {
			next := firstPage
			next.ConnServer = b.fleet.Route(&next).Comet
			if got := b.fleet.Route(&next).Comet; got != next.ConnServer {
				t.Fatalf("user %d began to log in at %s, and went on at %s", user, next.ConnServer.Addr, got.Addr)
			}
		}
	})
}
