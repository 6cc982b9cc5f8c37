package balancer

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/sleep"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const (
	// crowdBegins is when the new users of a workload begin to arrive. Those who are not in at crowdEnds never get in.
	crowdBegins = 15 * time.Second
	crowdEnds   = 4 * time.Minute
	notAdmitted = time.Hour
	// residents is how many users have a session already, and reconnect while the new ones arrive.
	residents = 12
)

// workload is a server, and the users who come to it.
type workload struct {
	seed        uint64
	hasHardship bool

	// The login time goes from firstLogin to login within changeTime, from crowdBegins on.
	firstLogin, login, changeTime time.Duration
	workers                       int // 0 if the server works in parallel
	logsInOnUpgrade               bool
	latency                       time.Duration

	users, perSecond int
	addresses        int // 0 if everybody has one of their own
	socketPercent    int
	hanging          int           // further users, whose logins hang
	hangingWithin    time.Duration // they arrive within this time before crowdBegins
}

func oneOf[T any](random *rand.Rand, values ...T) T { return values[random.IntN(len(values))] }

// randomWorkload returns one in which the server has the capacity, and the limit may delay nobody by more than 2 s.
func randomWorkload(random *rand.Rand) workload {
	loginTime := func() time.Duration {
		return time.Duration(oneOf(random, 20, 300, 600, 900, 1300, 2000)) * time.Millisecond
	}
	w := workload{
		seed: random.Uint64(), firstLogin: loginTime(), login: loginTime(), changeTime: oneOf(random, 0, 5*time.Second),
		logsInOnUpgrade: random.IntN(3) == 0, latency: oneOf(random, time.Millisecond, 40*time.Millisecond),
		perSecond: oneOf(random, 2, 8, 20), addresses: oneOf(random, 0, 1, 3), socketPercent: oneOf(random, 0, 50, 100),
		hanging: oneOf(random, 0, 30, 50), hangingWithin: oneOf(random, time.Second, 10*time.Second),
	}
	w.users = 12 * w.perSecond
	w.workers = oneOf(random, 0, 4+int(2*float64(w.perSecond)*max(w.firstLogin, w.login).Seconds()))
	return w
}

// hardships make a workload one in which the limit may cause longer waits.
var hardships = map[string]func(*workload, *rand.Rand){
	"none": nil,
	"slow logins": func(w *workload, random *rand.Rand) {
		w.workers = 0
		w.login = oneOf(random, 4*time.Second, 6*time.Second, 8*time.Second)
		w.perSecond = oneOf(random, w.perSecond, 1000)
	},
	"small pool": func(w *workload, random *rand.Rand) {
		w.workers = oneOf(random, 2, 4)
		w.firstLogin = 200 * time.Millisecond
		w.login = w.firstLogin
		w.users = 75 * w.workers
		w.perSecond = oneOf(random, 50, 1000)
	},
	"many hang": func(w *workload, _ *rand.Rand) { w.hanging = 300 },
}

// waits has how long each new user took to get in, and each resident to continue its session.
type waits struct {
	users, residents []time.Duration
}

func (w workload) start(running context.Context, t *testing.T, isLimited bool) *testBalancer {
	testenv.Network(t).SetLatency(w.latency)
	changesAt := time.Now().Add(crowdBegins)
	server := &loginServer{running: running, onUpgrade: w.logsInOnUpgrade, takes: func() time.Duration {
		progress := min(max(float64(time.Since(changesAt))/float64(w.changeTime+1), 0), 1)
		return w.firstLogin + time.Duration(progress*float64(w.login-w.firstLogin))
	}}
	if w.workers > 0 {
		server.workers = make(chan struct{}, w.workers)
	}
	cfg := DefaultConfig()
	cfg.TrustedProxies = []string{"127.0.0.1"}
	if !isLimited {
		cfg.HandshakeRate = 1_000_000 // A fixed rate replaces all other admission.
	}
	return startWithComets(t, cfg, newFakeComet(t, "a", server.ServeHTTP))
}

// play runs the workload. Its users are the same with and without the limit.
func (w workload) play(t *testing.T, isLimited bool) waits {
	got := waits{users: make([]time.Duration, w.users), residents: make([]time.Duration, residents)}
	testenv.Run(t, func(t *testing.T) {
		running, stop := context.WithTimeout(t.Context(), crowdEnds)
		b := w.start(running, t, isLimited)
		began := time.Now()
		random := rand.New(rand.NewPCG(w.seed, 0))
		within := func(d time.Duration) time.Duration { return time.Duration(random.Int64N(int64(d))) }
		timeFrom := func(at time.Duration, c *loginClient, message string) time.Duration {
			if !sleep.For(running, at-time.Since(began)) || !c.insist(running, message) {
				return notAdmitted
			}
			return time.Since(began) - at
		}
		var awaited, hanging sync.WaitGroup
		for i := range residents {
			c := w.newClient(t, b, random)
			if w.logsInOnUpgrade && w.hasHardship {
				c.keepCookies() // Otherwise it needs a login, and nothing tells it from a new user.
			}
			breaksAt := crowdBegins + within(12*time.Second)
			awaited.Go(func() {
				timeFrom(time.Duration(i)*200*time.Millisecond, c, handshakeMessage)
				if c.cookies != nil {
					c.login = 0
				}
				got.residents[i] = timeFrom(breaksAt, c, connectBody("1", "s"))
			})
		}
		for range w.hanging {
			c := w.newClient(t, b, random)
			c.login = hangingLogin
			at := crowdBegins - within(w.hangingWithin)
			hanging.Go(func() { timeFrom(at, c, handshakeMessage) })
		}
		interval := time.Second / time.Duration(w.perSecond)
		for i := range w.users {
			c := w.newClient(t, b, random)
			at := crowdBegins + time.Duration(i)*interval + within(interval)
			awaited.Go(func() { got.users[i] = timeFrom(at, c, handshakeMessage) })
		}
		awaited.Wait()
		stop()
		hanging.Wait()
	})
	return got
}

func (w workload) newClient(t *testing.T, b *testBalancer, random *rand.Rand) *loginClient {
	c := &loginClient{t: t, b: b, address: random.IntN(1 << 16), login: 1 - random.Float64()/10, usesSockets: random.IntN(100) < w.socketPercent}
	if w.addresses > 0 {
		c.address %= w.addresses
	}
	if random.IntN(2) == 0 {
		c.keepCookies()
	}
	return c
}

func TestSeededSchedulesOfAdmission(t *testing.T) {
	testenv.LongSimulation(t)
	for name, addHardship := range hardships {
		seeds := *scheduleSeeds
		if addHardship == nil {
			seeds *= 4
		}
		for seed := range seeds {
			t.Run(fmt.Sprintf("hardship=%s,seed=%d", name, seed), func(t *testing.T) {
				testenv.NeedVirtualTime(t)
				random := rand.New(rand.NewPCG(seed, uint64(len(name))))
				w := randomWorkload(random)
				if addHardship != nil {
					addHardship(&w, random)
					w.hasHardship = true
				}
				t.Logf("%+v", w)
				w.compareWithControl(t)
			})
		}
	}
}

// compareWithControl plays the workload with the default admission and with none.
func (w workload) compareWithControl(t *testing.T) {
	mostDelay := 2 * time.Second
	if w.hasHardship {
		mostDelay = crowdEnds
	}
	limited := w.play(t, true)
	control := w.play(t, false)
	if slices.Min(control.users) == notAdmitted {
		t.Fatal("nobody got in even without the limit")
	}
	for i, took := range limited.users {
		if took > control.users[i]+mostDelay {
			t.Errorf("user %d got in after %v, and without the limit after %v (%v means never)", i, took, control.users[i], notAdmitted)
			break
		}
	}
	for i, took := range limited.residents {
		isLostToLimit := took > clientPatience && control.residents[i] <= clientPatience
		hasWaitedBehindLogins := !w.logsInOnUpgrade && took > control.residents[i]+time.Second
		if isLostToLimit || hasWaitedBehindLogins {
			t.Errorf("resident %d continued after %v, and without the limit after %v", i, took, control.residents[i])
		}
	}
}

// The log of this test has the table "Slow logins" in testdata/bench/README.md.
func TestAdmissionOfCrowds(t *testing.T) {
	testenv.LongSimulation(t)
	const atOnce = 5000
	for _, c := range []struct {
		name string
		workload
		within time.Duration
	}{
		{"50 a second from one address, logins of 4 s", workload{users: 1000, perSecond: 50, addresses: 1, login: 4 * time.Second}, 20 * time.Second},
		{"300 at once, logins of 1 s", workload{users: 300, perSecond: atOnce, login: time.Second}, 5 * time.Second},
		{"300 at once, logins of 8 s", workload{users: 300, perSecond: atOnce, login: 8 * time.Second}, 45 * time.Second},
		{"10 a second, logins slow down to 7 s", workload{users: 400, perSecond: 10, login: 7 * time.Second, changeTime: 10 * time.Second}, 120 * time.Second},
		{"60 beside 300 who hang", workload{users: 60, perSecond: 1, login: 50 * time.Millisecond, hanging: 300, hangingWithin: 10 * time.Second}, 25 * time.Second},
		{"450 at once, a pool of 20 a second", workload{users: 450, perSecond: atOnce, login: 200 * time.Millisecond, workers: 4}, 40 * time.Second},
		{"the same on upgrades", workload{users: 450, perSecond: atOnce, login: 200 * time.Millisecond, workers: 4, logsInOnUpgrade: true}, 40 * time.Second},
		{"200 at once, a pool of 4 a second", workload{users: 200, perSecond: atOnce, login: 500 * time.Millisecond, workers: 2}, 120 * time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			testenv.NeedVirtualTime(t)
			c.firstLogin = 20 * time.Millisecond
			c.latency = time.Millisecond
			c.socketPercent = 50
			got := c.play(t, true)
			if slowest := slices.Max(got.users); slowest > c.within {
				t.Errorf("%v, want all within %v", got, c.within)
			}
			if testing.Verbose() {
				t.Logf("with the limit, %v; without it, %v", got, c.play(t, false))
			}
		})
	}
}

func (w waits) String() string {
	sorted := slices.Sorted(slices.Values(w.users))
	if admitted := slices.Index(sorted, notAdmitted); admitted >= 0 {
		return fmt.Sprintf("only %d got in", admitted)
	}
	return fmt.Sprintf("the median user took %.1f s and the slowest %.1f s", sorted[len(sorted)/2].Seconds(), slices.Max(sorted).Seconds())
}
