package yardstick

import (
	"fmt"
	"testing"
	"time"
)

const (
	// slack is how much longer users may wait behind one proxy before that counts. The checks of the two are not in step, and clients
	// pause before they retry.
	slack = 8 * time.Second
	// lossesOfOneMove is how many logins or sessions it can cost to leave a server and to return. A user with losses behind both
	// proxies may have so many more behind one.
	lossesOfOneMove = 2
)

// harmKind is a way in which users can be worse off.
type harmKind string

const (
	sessionWait harmKind = "a longer wait for a session"
	pageWait    harmKind = "a longer wait for a page"
	lostLogin   harmKind = "a lost login"
	lostSession harmKind = "a lost session"
)

// harm is something that a user meets behind one proxy, and is spared behind the other.
type harm struct {
	kind   harmKind
	wait   time.Duration // zero for a loss
	losses int           // zero for a wait

	user           int
	home           int // the server of the user's first session
	visitedServers int // how many servers are the home of a user who keeps opening pages
}

func (h harm) isWait() bool { return h.kind == sessionWait || h.kind == pageWait }
func (h harm) isLoss() bool { return !h.isWait() }

func (h harm) String() string {
	if h.isWait() {
		return fmt.Sprintf("%s (user %d, %.0f s)", h.kind, h.user, h.wait.Seconds())
	}
	return fmt.Sprintf("%s (user %d, %d in all)", h.kind, h.user, h.losses)
}

// harmsOf returns the harms in one run that the other run of the site does not have.
func (s site) harmsOf(run, other []outcome) (harms []harm) {
	isVisited := map[int]bool{}
	for n, own := range run {
		if !staysOnPage(n) {
			isVisited[own.home] = true
		}
	}
	for n, own := range run {
		for _, h := range append(s.longerWaits(n, own, other), furtherLosses(own, other[n])...) {
			h.user = n
			h.home = own.home
			h.visitedServers = len(isVisited)
			harms = append(harms, h)
		}
	}
	return harms
}

// longerWaits compares a user's waits with the longest in the other run, because it is chance whose retry comes at a good moment.
// A user whose server is well is compared only with such users. A new visitor has no server, and any proxy may place one at a
// server whose fault it has not noticed yet.
func (s site) longerWaits(user int, own outcome, other []outcome) (harms []harm) {
	mayMeetFault := s.hits(own.home) || (s.isAlwaysNew(user) && s.keys != onlyIP)
	var forSession, forPage time.Duration
	for _, o := range other {
		if mayMeetFault || !s.hits(o.home) {
			forSession = max(forSession, o.sessionWait.longest)
			forPage = max(forPage, o.pageWait.longest)
		}
	}
	if own.sessionWait.longest > forSession+slack {
		harms = append(harms, harm{kind: sessionWait, wait: own.sessionWait.longest})
	}
	if own.pageWait.longest > forPage+slack {
		harms = append(harms, harm{kind: pageWait, wait: own.pageWait.longest})
	}
	return harms
}

// furtherLosses compares a user's losses with those of the same user in the other run. They do not count if they have bought a way in.
func furtherLosses(own, twin outcome) (harms []harm) {
	getsInSooner := (twin.endsLockedOut && !own.endsLockedOut) || twin.sessionWait.longest >= own.sessionWait.longest+slack
	if getsInSooner {
		return nil
	}
	isMore := func(losses, twinLosses int) bool {
		return (losses > 0 && twinLosses == 0) || losses > twinLosses+lossesOfOneMove
	}
	if isMore(own.lostLogins, twin.lostLogins) {
		harms = append(harms, harm{kind: lostLogin, losses: own.lostLogins})
	}
	if isMore(own.lostSessions, twin.lostSessions) {
		harms = append(harms, harm{kind: lostSession, losses: own.lostSessions})
	}
	return harms
}

// comparison is the result of one run behind each proxy.
type comparison struct {
	worse   []harm // what users meet only behind the balancer
	better  []harm // what they meet only behind the plain proxy
	details string
}

func (s site) compare(t *testing.T, seed uint64) comparison {
	behindBalancer := s.run(t, seed, startBalancer)
	behindPlain := s.run(t, seed, plainProxyLike(behindBalancer))
	return comparison{
		worse:   s.harmsOf(behindBalancer, behindPlain),
		better:  s.harmsOf(behindPlain, behindBalancer),
		details: describe(behindBalancer, behindPlain),
	}
}
