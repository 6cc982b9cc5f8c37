package balancer

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

var scheduleSeeds = flag.Uint64("schedules", uint64(testenv.Rounds(1, 3)), "how many seeded schedules of each kind run")

// The faults of a schedule begin at random times before lastFaultBegins, and all last until faultsEnd.
const (
	firstFaultBegins = 5 * time.Second
	lastFaultBegins  = 15 * time.Second
	faultsEnd        = 70 * time.Second
	scheduleEnds     = 80 * time.Second

	// leavingTime bounds how long a client stays with a dead server: the 20 s for which max-ejected protects it, and two checks.
	leavingTime = 25 * time.Second
	// entryTime bounds how long a new user retries. It takes five failures to find a sick server, and each may be a timeout of 6 s.
	entryTime = 45 * time.Second
)

// plannedFault is one server's part in a fault.
type plannedFault struct {
	fault      fault
	server     *siteServer
	begin, end time.Duration
	isCommon   bool // all application servers have it
}

type schedule struct {
	*site
	began         time.Time
	faults        []plannedFault
	sharesAddress bool
}

// Two or three faults are in force at once. No session is ended on a server that works, unless it has a failing health page of its
// own. A dead server is left in bounded time, and new users get in, as long as any server works.
func TestSeededSchedulesOfSimultaneousFaults(t *testing.T) {
	testenv.LongSimulation(t)
	for _, size := range []int{1, 2, 3, 10} {
		for _, faults := range []int{2, 3} {
			for seed := range *scheduleSeeds {
				t.Run(fmt.Sprintf("servers=%d,faults=%d,seed=%d", size, faults, seed), func(t *testing.T) {
					random := rand.New(rand.NewPCG(seed, uint64(size*10+faults)))
					testenv.NeedVirtualTime(t)
					testenv.Run(t, func(t *testing.T) {
						at := newSite(t, randomRoles(random, size), nil)
						s := &schedule{site: at, began: time.Now(), sharesAddress: random.IntN(3) == 0}
						for range faults {
							s.planFault(random)
						}
						s.play()
					})
				})
			}
		}
	}
}

func randomRoles(random *rand.Rand, size int) []role {
	var roles []role
	for range size {
		roles = append(roles, []role{roleApplication, roleApplication, roleComet}[random.IntN(3)])
	}
	return append(roles, [][]role{nil, {roleSpare}, {roleSorry}}[random.IntN(3)]...)
}

// planFault adds a fault of one server, of half of them, or of the dependency behind all health pages.
func (s *schedule) planFault(random *rand.Rand) {
	between := func(from, to time.Duration) time.Duration { return from + time.Duration(random.Int64N(int64(to-from))) }
	begin := between(firstFaultBegins, lastFaultBegins-3*time.Second)
	servers := slices.DeleteFunc(slices.Clone(s.servers), func(server *siteServer) bool { return server.role == roleSorry })
	random.Shuffle(len(servers), func(i, j int) { servers[i], servers[j] = servers[j], servers[i] })
	own := []fault{faultKilled, faultSilent, faultBadGateway, faultHealth, faultHandshakes, faultLoginHangs, faultConnects}
	switch kind := random.IntN(len(own) + 3); {
	case kind < len(own):
		s.plan(plannedFault{fault: own[kind], server: servers[0], begin: begin, end: faultsEnd})
	case kind == len(own):
		for _, server := range servers[:max(1, len(servers)/2)] {
			s.plan(plannedFault{fault: faultSilent, server: server, begin: begin, end: faultsEnd})
		}
	default:
		common := []fault{faultHealth, faultSlowHealth}[kind-len(own)-1]
		for _, server := range servers { // each notices it at another moment
			lag := between(0, 2*time.Second)
			s.plan(plannedFault{fault: common, server: server, begin: begin + lag, end: faultsEnd + 2*time.Second - lag, isCommon: true})
		}
	}
}

func (s *schedule) plan(f plannedFault) {
	if !s.suffers(f.server, faultKilled, faultSilent) || (f.fault != faultKilled && f.fault != faultSilent) {
		s.faults = append(s.faults, f)
	}
}

// firstOf returns the first of a server's own faults that is of one of these kinds, or nil.
func (s *schedule) firstOf(server *siteServer, kinds ...fault) (first *plannedFault) {
	for i, f := range s.faults {
		if f.server == server && !f.isCommon && slices.Contains(kinds, f.fault) && (first == nil || f.begin < first.begin) {
			first = &s.faults[i]
		}
	}
	return first
}

func (s *schedule) suffers(server *siteServer, kinds ...fault) bool {
	return s.firstOf(server, kinds...) != nil
}

var deaths = []fault{faultKilled, faultSilent, faultBadGateway}

// anyLetsUsersIn reports whether some server can give users a session throughout.
func (s *schedule) anyLetsUsersIn() bool {
	return slices.ContainsFunc(s.servers, func(server *siteServer) bool {
		return server.role != roleSorry && !s.suffers(server, deaths...) && !s.suffers(server, faultHandshakes, faultLoginHangs, faultConnects)
	})
}

func (s *schedule) anyServesApplication() bool {
	return slices.ContainsFunc(s.servers, func(server *siteServer) bool {
		return (server.role == roleApplication || server.role == roleSpare) && !s.suffers(server, deaths...)
	})
}

func (s *schedule) now() time.Duration { return time.Since(s.began) }

func (s *schedule) fail(format string, args ...any) {
	var lines []string
	for _, f := range s.faults {
		lines = append(lines, fmt.Sprintf("%s: %s from %v", f.server.name, f.fault, f.begin.Round(time.Millisecond)))
	}
	for _, c := range s.Comets() {
		lines = append(lines, fmt.Sprintf("%s is %s (%s), handshakes %+v", c.Label, c.State, c.Reason, c.Handshakes))
	}
	s.t.Errorf("after %v, %s (one address: %v)\n%s", s.now().Round(time.Millisecond), fmt.Sprintf(format, args...), s.sharesAddress, strings.Join(lines, "\n"))
}

func (s *schedule) play() {
	for _, f := range s.faults {
		s.users.Go(func() {
			time.Sleep(f.begin)
			f.server.begin(f.fault)
			time.Sleep(f.end - f.begin)
			f.server.end(f.fault)
		})
	}
	for n := range 4 + 2*len(s.servers) {
		s.users.Go(func() { s.stay(n) })
	}
	s.users.Go(func() {
		for n := 100; s.now() < faultsEnd; n++ {
			time.Sleep(time.Second)
			s.users.Go(func() { s.arrive(n) })
		}
	})
	time.Sleep(lastFaultBegins + leavingTime - s.now())
	for n := 200; n < 220 && s.anyServesApplication(); n++ {
		if got := s.user(n).load("/"); got == "" || strings.HasPrefix(got, string(roleSorry)) {
			s.fail("a visitor got the page of %q, want one of a server that works", cmp.Or(got, "nobody"))
			break
		}
	}
	s.users.Wait()
}

func (s *schedule) user(n int) *siteUser {
	if s.sharesAddress {
		n = 0
	}
	return s.newUser(n)
}

// stay is a user who is there before the faults, and follows the first session to its end.
func (s *schedule) stay(n int) {
	u := s.user(n)
	if !u.enter() {
		s.fail("user %d has not got in before the faults", n)
		return
	}
	server := u.server()
	death := s.firstOf(server, deaths...)
	for s.now() < scheduleEnds {
		isEnded := u.poll()
		isOverdue := death != nil && s.now() > death.begin+leavingTime+time.Second // the user pauses for a second after a failure
		switch {
		case isOverdue && s.anyLetsUsersIn():
			s.fail("user %d was still sent to %s, which is dead", n, server.name)
			return
		case isEnded && death == nil && !s.suffers(server, faultHealth):
			s.fail("user %d has lost a session at %s, which works", n, server.name)
			return
		case isEnded:
			return
		}
	}
}

// arrive is a new user, who begins anew after each failure. Every other one loads a page first.
func (s *schedule) arrive(n int) {
	for arrived := s.now(); s.now() < arrived+entryTime; time.Sleep(time.Second) {
		u := s.user(n)
		if n%2 == 0 {
			u.load("/")
		}
		if u.enter() {
			return
		}
	}
	if s.anyLetsUsersIn() {
		s.fail("user %d has not got in for %v", n, entryTime)
	}
}
