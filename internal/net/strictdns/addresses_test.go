package strictdns

import (
	"context"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestSilentAddressLeavesTimeForTheNext(t *testing.T) {
	t.Parallel()
	good := netip.MustParseAddrPort("192.0.2.1:80")
	for silent, want := range map[string]time.Duration{"[2001:db8::1]:80": fallbackDelay, "192.0.2.9:80": 5 * time.Second} {
		testenv.Run(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			began := time.Now()
			all := []netip.AddrPort{netip.MustParseAddrPort(silent), good}
			conn, err := DialAddresses(ctx, all, func(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
				if to == good {
					conn, _ := net.Pipe()
					return conn, nil
				}
				<-ctx.Done()
				return nil, ctx.Err()
			})
			if took := time.Since(began); conn == nil || took != want {
				t.Errorf("after %s, got %v in %v, want a connection in %v", silent, err, took, want)
			}
		})
	}
}
