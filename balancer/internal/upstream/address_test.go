package upstream

import (
	"context"
	"crypto/tls"
	"crypto/x509/pkix"
	"errors"
	"net"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/internal/files/tlsfiles"
	"github.com/halleycomet/halley/internal/net/strictdns"
	"github.com/halleycomet/halley/internal/net/testhook"
	"github.com/halleycomet/halley/internal/test/memnet"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

const namedComet = "comet.example:80"

// dnsReply is how a fakeResolver responds.
type dnsReply struct {
	ips   []string
	err   error
	delay time.Duration
}

var (
	nxDomain = dnsReply{err: &net.DNSError{Err: "no such host", IsNotFound: true}}
	servFail = dnsReply{err: &net.DNSError{Err: "server misbehaving", IsTemporary: true}}
	silence  = dnsReply{delay: time.Hour}
)

type fakeResolver struct {
	mu      sync.Mutex
	reply   dnsReply
	running int
}

func (r *fakeResolver) set(reply dnsReply) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reply = reply
}

// addRunning changes the number of running lookups, and returns it with the current reply.
func (r *fakeResolver) addRunning(n int) (int, dnsReply) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.running += n
	return r.running, r.reply
}

func (r *fakeResolver) lookupIPAddr(ctx context.Context, _ string) (all []net.IPAddr, err error) {
	_, reply := r.addRunning(1)
	defer r.addRunning(-1)
	select {
	case <-time.After(reply.delay):
	case <-ctx.Done():
		return nil, &net.DNSError{Err: "i/o timeout", IsTimeout: true}
	}
	for _, ip := range reply.ips {
		all = append(all, net.IPAddr{IP: net.ParseIP(ip)})
	}
	return all, reply.err
}

// namedPool is a pool for namedComet in virtual time. The name leads to the server old, whose connections are made at once.
type namedPool struct {
	*Pool
	t        *testing.T
	dns      *fakeResolver
	network  *memnet.Network
	logs     *observer.ObservedLogs
	old, new string // the IP addresses of two servers
}

func newNamedPool(t *testing.T) *namedPool {
	t.Helper()
	core, logs := observer.New(zap.WarnLevel)
	p := &namedPool{t: t, dns: &fakeResolver{}, network: testenv.Network(t), logs: logs}
	p.old = p.listen("old")
	p.new = p.listen("new")
	p.dns.set(dnsReply{ips: []string{p.old}})
	connector := &Connector{Proxy: ProxyOff, Log: zap.New(core), lookupIPAddr: p.dns.lookupIPAddr}
	var host testhook.Host = p.network.Host("balancer")
	connector.Host.Store(&host)
	p.Pool = New(namedComet, connector, func() *Limits { return &Limits{} })
	t.Cleanup(p.Close)
	return p
}

func (p *namedPool) listen(name string) (ip string) {
	host := p.network.Host(name)
	ln, err := host.Listen(host.Addr(80))
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { ln.Close() })
	go closeAccepted(ln)
	return netip.MustParseAddrPort(host.Addr(80)).Addr().String()
}

func closeAccepted(ln net.Listener) {
	for {
		conn, err := ln.Accept()
		if err != nil {
			return
		}
		conn.Close()
	}
}

// request dials as a request does, and check as a health check does.
func (p *namedPool) request() (Opened, error) { return p.Dial(Origin{}, time.Second) }

func (p *namedPool) check() (Opened, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	return p.connector.Open(ctx, namedComet, "", Origin{})
}

// mustReach dials, and returns how long that took.
func (p *namedPool) mustReach(dial func() (Opened, error), ip string) time.Duration {
	p.t.Helper()
	began := time.Now()
	o, err := dial()
	if err != nil {
		p.t.Fatalf("got %v, want a connection to %s", err, ip)
	}
	defer o.Conn.Close()
	if got := o.Conn.RemoteAddr().String(); got != ip+":80" {
		p.t.Fatalf("reached %s, want %s", got, ip)
	}
	return time.Since(began)
}

func (p *namedPool) mustFail(want Stage) {
	p.t.Helper()
	if _, err := p.request(); err == nil || dialStage(err) != want {
		p.t.Fatalf("got %v, want the stage %v", err, want)
	}
}

// loopsMustDial checks the address of the event loops. An empty ip means that they must not dial.
func (p *namedPool) loopsMustDial(ip string) {
	p.t.Helper()
	got, ok := p.AddrPort()
	if ok != (ip != "") || (ok && got.Addr().String() != ip) {
		p.t.Fatalf("the event loops have %v (usable: %v), want %q", got, ok, ip)
	}
}

func TestFailedLookupsDoNotFailAComet(t *testing.T) {
	t.Parallel()
	for name, failure := range map[string]dnsReply{"NXDOMAIN": nxDomain, "SERVFAIL": servFail, "no address": {}, "silence": silence} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				p := newNamedPool(t)
				p.mustReach(p.check, p.old)
				p.dns.set(failure)
				var waited time.Duration
				for range 100 {
					waited += p.mustReach(p.request, p.old)
					waited += p.mustReach(p.check, p.old)
					time.Sleep(time.Second)
					if running, _ := p.dns.addRunning(0); running > 1 {
						t.Fatalf("%d lookups are running, want at most 1", running)
					}
				}
				p.loopsMustDial(p.old)
				if waited > lookupPatience {
					t.Errorf("all dials together waited %v, want at most %v", waited, lookupPatience)
				}
				if got := p.logs.FilterMessageSnippet("last known address").Len(); got != 2 {
					t.Errorf("got %d log lines in 100 s, want 2", got)
				}
			})
		})
	}
}

func TestLookupLeavesMostOfAShortDialTimeout(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		p := newNamedPool(t)
		p.mustReach(p.request, p.old)
		p.dns.set(silence)
		p.mustReach(func() (Opened, error) { return p.Dial(Origin{}, lookupPatience/2) }, p.old)
	})
}

func TestNameWithoutKnownAddressNeedsItsLookup(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		p := newNamedPool(t)
		p.dns.set(nxDomain)
		p.mustFail(Unreachable)
		p.dns.set(silence)
		p.mustFail(DialTimeout)
		p.loopsMustDial("")
		time.Sleep(strictdns.LookupTimeout)
		p.dns.set(dnsReply{ips: []string{p.old}, delay: 5 * lookupPatience})
		p.mustReach(p.request, p.old)
	})
}

func TestMovedNameIsFollowedAtOnce(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		p := newNamedPool(t)
		p.mustReach(p.request, p.old)
		p.dns.set(dnsReply{ips: []string{p.new}, delay: lookupPatience / 2})
		p.mustReach(p.check, p.new)
		p.loopsMustDial(p.new)
	})
}

func TestMovedNameIsFollowedAfterASlowLookup(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		p := newNamedPool(t)
		p.mustReach(p.request, p.old)
		p.dns.set(dnsReply{ips: []string{p.new}, delay: 5 * time.Second})
		p.mustReach(p.request, p.old)
		time.Sleep(5 * time.Second)
		p.loopsMustDial("")
		p.mustReach(p.request, p.new)
	})
}

func TestAddressThatRefusesIsForgotten(t *testing.T) {
	t.Parallel()
	for name, refuse := range map[string]func(*namedPool){
		"a request": func(p *namedPool) { p.mustFail(Refused) },
		"an event loop": func(p *namedPool) {
			_, err := p.network.Host("balancer").DialContext(context.Background(), "tcp", p.old+":80")
			conn := &Conn{Pool: p.Pool, looped: looped{dialled: p.Resolved.Load()}}
			conn.noteFailedDial(err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				p := newNamedPool(t)
				p.mustReach(p.request, p.old)
				p.dns.set(nxDomain)
				p.network.Host("old").Refuse()
				refuse(p)
				p.network.Heal() // a stranger has got the address
				p.mustFail(Unreachable)
				p.loopsMustDial("")
				p.dns.set(dnsReply{ips: []string{p.old}})
				p.mustReach(p.request, p.old)
			})
		})
	}
}

func TestNameWithSeveralAddresses(t *testing.T) {
	t.Parallel()
	const unreachableIPv6 = "2001:db8::1"
	testenv.Run(t, func(t *testing.T) {
		p := newNamedPool(t)
		p.network.Host("old").Refuse()
		p.dns.set(dnsReply{ips: []string{unreachableIPv6, p.old, p.new}})
		if took := p.mustReach(p.request, p.new); took != 0 {
			t.Errorf("the second family was dialled after %v, want at once", took)
		}
		p.network.Heal()
		p.dns.set(dnsReply{ips: []string{p.old, p.new}, delay: 2 * lookupPatience})
		p.mustReach(p.request, p.new)
		time.Sleep(time.Second)
		p.dns.set(servFail)
		p.mustReach(p.request, p.new) // it is the last one that accepted a connection
		p.network.Host("new").Refuse()
		p.mustReach(p.request, p.old)
	})
}

// An address that expires between routing and dialling is still returned. Dialling the zero address would be refused, and
// mark the comet down.
func TestEventLoopsNeedARecentDialByName(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		p := newNamedPool(t)
		literal := New("192.0.2.1:80", p.connector, p.limits)
		p.loopsMustDial("")
		p.mustReach(p.request, p.old)
		p.loopsMustDial(p.old)
		time.Sleep(resolveTTL)
		if got, ok := p.AddrPort(); ok || got.Addr().String() != p.old {
			t.Errorf("got %v (usable: %v), want %s, but outdated", got, ok, p.old)
		}
		literal.noteRefused(netip.MustParseAddrPort("192.0.2.1:80"))
		if !literal.UsableInLoop() {
			t.Error("an IP address has become unusable")
		}
	})
}

func TestNameIsForgottenWithItsLastPool(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		p := newNamedPool(t)
		p.mustReach(p.request, p.old)
		p.dns.set(silence)
		second := New(namedComet, p.connector, p.limits)
		second.Close()
		second.Close()
		p.mustReach(p.check, p.old)
		p.Close()
		synctest.Wait()
		running, _ := p.dns.addRunning(0)
		if names := len(p.connector.addresses); names != 0 || running != 0 || p.logs.Len() != 0 {
			t.Errorf("got %d names, %d lookups and %d log lines, want none", names, running, p.logs.Len())
		}
	})
}

// loopbackPool returns a pool for the name comet.example, which has the given addresses and the port of ln.
func loopbackPool(t *testing.T, connector *Connector, ln net.Listener, ips ...string) (*Pool, *fakeResolver) {
	t.Cleanup(func() { ln.Close() })
	dns := &fakeResolver{reply: dnsReply{ips: ips}}
	connector.lookupIPAddr = dns.lookupIPAddr
	_, port, _ := net.SplitHostPort(ln.Addr().String())
	p := New("comet.example:"+port, connector, func() *Limits { return &Limits{} })
	t.Cleanup(p.Close)
	return p, dns
}

func TestRememberedAddressIsVerifiedByName(t *testing.T) {
	t.Parallel()
	authority := tlstest.New(t)
	pair, err := tls.LoadX509KeyPair(authority.Named(t, t.TempDir(), "comet", pkix.Name{CommonName: "comet"}, time.Now().Add(time.Hour), "comet.example"))
	if err != nil {
		t.Fatal(err)
	}
	dialer, err := tlsfiles.LoadDialer(tlsfiles.DialerFiles{CAFile: authority.File})
	if err != nil {
		t.Fatal(err)
	}
	ln, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{pair}})
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		for conn, err := ln.Accept(); err == nil; conn, err = ln.Accept() {
			conn.(*tls.Conn).Handshake()
			conn.Close()
		}
	}()
	p, dns := loopbackPool(t, &Connector{Proxy: ProxyOff, TLS: dialer}, ln, "127.0.0.1")
	for _, certName := range []string{"comet.example", "comet.example", "other.example"} {
		o, err := p.connector.Open(t.Context(), p.addr, certName, Origin{})
		if err == nil {
			o.Conn.Close()
		}
		_, isRejected := errors.AsType[*tls.CertificateVerificationError](err)
		if isWrong := certName != "comet.example"; isRejected != isWrong || (err != nil) != isWrong {
			t.Errorf("%s: got %v, want a rejected certificate: %v", certName, err, isWrong)
		}
		dns.set(nxDomain)
	}
}

func TestNameIsDialledFromEachSource(t *testing.T) {
	t.Parallel()
	testenv.NeedLinux(t, testenv.LoopbackRange)
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	sources := Sources{netip.MustParseAddr("127.0.0.2"), netip.MustParseAddr("127.0.0.3")}
	p, dns := loopbackPool(t, &Connector{Proxy: ProxyOff, Sources: func() Sources { return sources }}, ln, "::1", "127.0.0.1")
	got := map[netip.Addr]int{}
	for i := range 4 {
		if i == 2 {
			dns.set(servFail)
		}
		o, err := p.Dial(Origin{}, time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		got[o.Conn.LocalAddr().(*net.TCPAddr).AddrPort().Addr().Unmap()]++
		o.Conn.Close()
	}
	if got[sources[0]] != 2 || got[sources[1]] != 2 {
		t.Errorf("dialled from %v, want each of %v twice", got, sources)
	}
}
