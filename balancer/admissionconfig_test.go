package balancer

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/valyala/fasthttp"
)

// Nine thousand clients come back at once. Each second at most as many are let through
// as the rate says, none waits for longer than it may, and all are in when the rate has
// taken them all, though those who are refused ask again at once.
func TestNineThousandAreAdmittedAtThePace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const clients, rate, takers = 9000, 200, 3
		conf := DefaultConfig()
		conf.HandshakeRate = rate
		a := newAdmission(time.Now)
		began := time.Now()
		var mu sync.Mutex
		var in []time.Duration
		var away int
		var wg sync.WaitGroup
		for i := range clients {
			wg.Go(func() {
				ip := netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)})
				for {
					patience := conf.HandshakeWait + conf.Limits.RetryMin + rand.N(conf.Limits.RetryMax-conf.Limits.RetryMin)
					after, why := a.handshake(&conf, ip, takers, patience)
					if why == "" {
						if after > patience {
							t.Errorf("waits for %v", after)
						}
						time.Sleep(after)
						mu.Lock()
						in = append(in, time.Since(began))
						mu.Unlock()
						return
					}
					mu.Lock()
					away++
					mu.Unlock()
					time.Sleep(patience)
				}
			})
		}
		wg.Wait()
		ideal := time.Duration(clients/(rate*takers)) * time.Second
		seconds := make([]int, 2+int(ideal/time.Second)*2)
		for _, d := range in {
			seconds[int(d/time.Second)]++
		}
		burst := int(conf.HandshakeBurst.Seconds()*rate*takers) + 1
		for second, n := range seconds {
			if n > rate*takers+burst {
				t.Errorf("in second %d %d are let in, more than %d", second, n, rate*takers+burst)
			}
		}
		took := time.Since(began)
		if took < ideal-time.Second || took > ideal*11/10+time.Second {
			t.Errorf("it took %v, ideal is %v", took, ideal)
		}
		if away > clients*int(ideal/(4*time.Second)) { // none more often than every 4 s
			t.Errorf("they were refused %d times", away)
		}
		t.Logf("%d in after %v, refused %d times, by second %v", len(in), took, away, seconds)
	})
}

// A network has a pace of its own, and takes nothing from others.
func TestPaceOfANetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conf := DefaultConfig()
		conf.HandshakeRatePrefix, conf.Routing.IPPrefix4 = 10, 24
		a := newAdmission(time.Now)
		in := func(ip string) bool {
			_, why := a.handshake(&conf, netip.MustParseAddr(ip), 1, 0)
			if why != "" && why != ReasonHandshakePrefix {
				t.Fatal(why)
			}
			return why == ""
		}
		n := 0
		for i := range 100 {
			if in(fmt.Sprintf("10.1.1.%d", i)) {
				n++
			}
		}
		if n != 11 { // a second's worth at once, and the one that is due
			t.Errorf("%d of one network are let in", n)
		}
		if after, why := a.handshake(&conf, netip.MustParseAddr("10.1.1.100"), 1, time.Minute); after != time.Second/10 || why != "" {
			t.Errorf("who has patience waits %v, refused for %q", after, why)
		}
		if !in("10.1.2.1") || !in("2001:db8::1") {
			t.Error("others pay for it")
		}
		time.Sleep(time.Second)
		if !in("10.1.1.200") {
			t.Error("it is never let in again")
		}
	})
}

// An address may send so many requests a second, and is told when it may again.
func TestRequestsPerIP(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conf := DefaultConfig()
		a := newAdmission(time.Now)
		ip := netip.MustParseAddr("10.1.1.1")
		for range 1000 {
			if _, ok := a.request(&conf, ip, 0); !ok {
				t.Fatal("without a limit it is sent away")
			}
		}
		conf.RequestsPerIP = 20
		n := 0
		for range 100 {
			if after, ok := a.request(&conf, ip, 0); ok {
				n++
			} else if after <= 0 || after > 5*time.Second {
				t.Errorf("to come back after %v", after)
			}
		}
		if n != 41 {
			t.Errorf("%d at once", n)
		}
		time.Sleep(10 * time.Second)
		if _, ok := a.request(&conf, ip, 0); !ok {
			t.Error("it never may again")
		}
		n = 0
		for i := range 100 { // one host, with a new address for each
			if _, ok := a.request(&conf, netip.MustParseAddr(fmt.Sprintf("2001:db8::%x", i)), 0); ok {
				n++
			}
		}
		if n != 41 {
			t.Errorf("%d at once of one network", n)
		}
		if _, ok := a.request(&conf, netip.MustParseAddr("2001:db8:0:1::1"), 0); !ok {
			t.Error("another network pays for it")
		}
	})
}

// What begins a session is asked for its pace once, however often it is sent; who waits
// is counted, and let through when the balancer stops.
func TestAdmittedOnce(t *testing.T) {
	t.Parallel()
	cfg := quick()
	cfg.HandshakeRate, cfg.HandshakeBurst, cfg.HandshakeWait = 1, 0, 0
	var b *running
	begins := func() *request {
		rq := &request{conf: b.inForce(), ctx: &fasthttp.RequestCtx{}, waits: waiting{arrived: time.Now()}}
		rq.Kind, rq.Handshake, rq.IP = fleet.KindBayeux, true, clientIP(1)
		return rq
	}
	a := newFakeComet(t, "a", ok)
	b = listing(t, cfg, a)
	first := begins()
	for range 3 {
		if why, ok := b.admit(first); !ok {
			t.Fatal(why)
		}
	}
	if _, ok := b.admit(begins()); ok {
		t.Error("another is let through at once")
	}
	cfg.HandshakeWait = time.Minute
	b = listing(t, cfg, a)
	b.admit(begins())
	const waiters = 30
	done := make(chan bool)
	for range waiters {
		go func() { _, ok := b.admit(begins()); done <- ok }()
	}
	b.until("all wait", func() bool { return b.admission.waiting.Load() == waiters })
	began := time.Now()
	go b.stop()
	for range waiters {
		if !<-done {
			t.Error("sent away")
		}
	}
	if n, took := b.admission.waiting.Load(), time.Since(began); n != 0 || took > 10*time.Second {
		t.Errorf("%d still wait, after %v", n, took)
	}
}
