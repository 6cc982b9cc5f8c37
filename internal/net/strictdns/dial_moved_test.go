package strictdns

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// attempts returns the addresses that one dial of app tries, each of which ends as fail does. No packet is sent.
func attempts(ctx context.Context, r *Resolver, fail func(context.Context) error) (tried []string) {
	var mu sync.Mutex
	r.dial(ctx, &net.Dialer{Timeout: time.Minute, ControlContext: func(ctx context.Context, _, to string, _ syscall.RawConn) error {
		mu.Lock()
		tried = append(tried, to)
		mu.Unlock()
		return fail(ctx)
	}}, "tcp", "app:80")
	return tried
}

func refuse(context.Context) error { return os.NewSyscallError("connect", errors.New("refused")) }

func staySilent(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestDialFollowsAMoveDuringASlowLookup(t *testing.T) {
	testenv.NeedVirtualTime(t)
	for name, fail := range map[string]func(context.Context) error{"refusing": refuse, "silent": staySilent} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				server, r := newSite(t, own)
				server.Fail("AAAA", 2*lookupPatience)
				attempts(t.Context(), r, refuse)
				server.SetZone(t, moved)
				if got, want := attempts(t.Context(), r, fail), []string{"192.0.2.1:80", "192.0.2.2:80"}; !slices.Equal(got, want) {
					t.Errorf("dialled %v, want %v", got, want)
				}
			})
		})
	}
}

func TestDialFollowsAMoveAfterOneQueryHasBegunToFail(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		server, r := newSite(t, own, stranger)
		attempts(t.Context(), r, refuse)
		server.Fail("AAAA", 0)
		for _, zone := range [][]string{{moved, stranger}, {stranger}} {
			server.SetZone(t, zone...)
			if got, want := attempts(t.Context(), r, refuse), []string{"192.0.2.2:80"}; !slices.Equal(got, want) {
				t.Errorf("with %q: dialled %v, want %v", zone, got, want)
			}
		}
	})
}
