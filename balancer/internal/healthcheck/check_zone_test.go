package healthcheck

import (
	"context"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/net/discovery"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestCheckDialsAnAddressWithItsZone(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		server, err := discovery.ParseURL(testenv.Serve(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})).URL)
		if err != nil {
			t.Fatal(err)
		}
		const want = "[fe80::1%enP1s0]:8081"
		dialServer := dialPlain(t)
		dial := func(ctx context.Context, addr, _ string) (net.Conn, error) {
			if addr != want {
				t.Errorf("got the address %s, want %s", addr, want)
			}
			return dialServer(ctx, server.Addr, "") // The test's own server stands in for that address.
		}
		settings := Settings{Kind: HTTP, Path: "/cometd", Page: "/", Timeout: time.Minute}
		for _, isSecure := range []bool{false, true} {
			to := Target{Endpoint: discovery.Endpoint{Addr: want, Secure: isSecure}}
			if got, _, err := Run(t.Context(), to, settings, dial); got != OK {
				t.Errorf("secure: %t: got %s and the error %v, want %s", isSecure, got, err, OK)
			}
		}
	})
}
