package strictdns

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/dnstest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const (
	own      = "app.own.test. 0 A 192.0.2.1"
	moved    = "app.own.test. 0 A 192.0.2.2"
	stranger = "app.other.test. 0 A 192.0.2.9"
)

// newSite returns a resolver with the search domains own.test and other.test.
func newSite(t *testing.T, records ...string) (*dnstest.Server, *Resolver) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "resolv.conf")
	if err := os.WriteFile(file, []byte("search own.test other.test\noptions ndots:5\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	server, base := dnstest.InMemory(t, records...)
	return server, &Resolver{Base: base, configFile: file}
}

// dialed returns the address to which a dial of the name leads, or "unknown" or "failed". No packet is sent.
func dialed(ctx context.Context, r *Resolver, name string) (address string) {
	d := &net.Dialer{Timeout: time.Minute, Control: func(_, to string, _ syscall.RawConn) error {
		address = to
		return errors.ErrUnsupported
	}}
	switch _, err := r.dial(ctx, d, "tcp", name+":80"); {
	case address != "":
		return address
	case HasFailedQuery(err):
		return "failed"
	}
	return "unknown"
}

func TestNameNeverLeadsToALaterSearchDomain(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		server, r := newSite(t)
		for _, step := range []struct {
			what string
			zone []string
			want string
		}{
			{"nobody has the name", nil, "unknown"},
			{"only the stranger has it", []string{stranger}, "192.0.2.9:80"},
			{"the own domain gets it", []string{own, stranger}, "192.0.2.1:80"},
			{"it is gone for a while", []string{stranger}, "unknown"},
			{"it is back with another address", []string{moved, stranger}, "192.0.2.2:80"},
		} {
			server.SetZone(t, step.zone...)
			if got := dialed(t.Context(), r, "app"); got != step.want {
				t.Errorf("%s: dialled %s, want %s", step.what, got, step.want)
			}
		}
	})
}

func TestServiceRecordsKeepTheirSearchDomain(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		const strangers = "_a._tcp.app.other.test. 0 SRV 0 0 80 b.other.test."
		server, r := newSite(t, "_a._tcp.app.own.test. 0 SRV 0 0 80 a.own.test.", strangers)
		if _, got, err := r.LookupSRV(t.Context(), "", "", "_a._tcp.app"); len(got) != 1 || got[0].Target != "a.own.test." {
			t.Fatalf("got %v (%v), want the own record", got, err)
		}
		server.SetZone(t, strangers)
		if _, got, _ := r.LookupSRV(t.Context(), "", "", "_a._tcp.app"); len(got) != 0 {
			t.Errorf("got the target %s, want none", got[0].Target)
		}
	})
}

func TestFailedQueryKeepsTheLastAddresses(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		server, r := newSite(t, own)
		dialed(t.Context(), r, "app")
		server.FailAll()
		dialed(t.Context(), r, "app") // The first failure must not erase the addresses.
		if got, other := dialed(t.Context(), r, "app"), dialed(t.Context(), r, "new"); got != "192.0.2.1:80" || other != "failed" {
			t.Errorf("dialled %s, and %s for a new name; want the last address and a failure", got, other)
		}
		server.Recover()
		server.SetZone(t)
		dialed(t.Context(), r, "app")
		server.FailAll()
		if got := dialed(t.Context(), r, "app"); got != "failed" {
			t.Errorf("dialled %s after the name was removed, want a failure", got)
		}
	})
}

func TestErrorHasTheNameWithoutASearchDomain(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		_, r := newSite(t)
		_, err := r.LookupIPAddr(t.Context(), "app")
		if got, ok := errors.AsType[*net.DNSError](err); !ok || got.Name != "app" {
			t.Errorf("got %v, want an error about app", err)
		}
	})
}

func TestTimeoutOfADialIncludesItsLookup(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		server, r := newSite(t)
		server.Fail("A", 2*time.Second)
		began := time.Now()
		if _, err := r.dial(t.Context(), &net.Dialer{Timeout: time.Second}, "tcp", "app:80"); err == nil || time.Since(began) != time.Second {
			t.Errorf("got %v after %v, want an error after 1s", err, time.Since(began))
		}
	})
}

func TestSlowLookupDelaysNoDialForLongAndServesTheNext(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		server, r := newSite(t)
		server.Fail("AAAA", 2*lookupPatience)
		server.SetZone(t, own)
		began := time.Now()
		r.Base.LookupIPAddr(t.Context(), "app.own.test.")
		plain := time.Since(began)
		for _, step := range []struct {
			record, want string
			within       time.Duration
		}{{own, "192.0.2.1:80", plain}, {moved, "192.0.2.1:80", lookupPatience}, {moved, "192.0.2.2:80", lookupPatience}} {
			server.SetZone(t, step.record)
			began := time.Now()
			if got := dialed(t.Context(), r, "app"); got != step.want || time.Since(began) > step.within {
				t.Errorf("dialled %s after %v, want %s within %v", got, time.Since(began), step.want, step.within)
			}
			time.Sleep(time.Minute)
		}
	})
}

func TestNameKeepsItsDomainWhileTheFileIsMissing(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		_, r := newSite(t, own, "app. 0 A 192.0.2.9")
		dialed(t.Context(), r, "app")
		os.Remove(r.configFile)
		if got := dialed(t.Context(), r, "app"); got != "192.0.2.1:80" {
			t.Errorf("dialled %s, want the address in the known domain", got)
		}
	})
}

// At some sites, one kind of query always fails.
func TestPartialAnswersFindAndFollowAName(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		server, r := newSite(t)
		server.Fail("AAAA", 0)
		for i, record := range []string{stranger, own, moved} {
			server.SetZone(t, record)
			if got, want := dialed(t.Context(), r, "app"), fmt.Sprintf("192.0.2.%d:80", []int{9, 1, 2}[i]); got != want {
				t.Errorf("dialled %s, want %s", got, want)
			}
		}
	})
}

func TestHostsFileComesFirst(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		_, r := newSite(t, "localhost.own.test. 0 A 192.0.2.9")
		if got, err := r.LookupNetIP(t.Context(), "ip4", "localhost"); len(got) == 0 || !got[0].IsLoopback() {
			t.Errorf("got %v (%v), want the address in the hosts file", got, err)
		}
	})
}
