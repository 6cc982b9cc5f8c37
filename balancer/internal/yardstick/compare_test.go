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
	// loginSlack is how many more logins a user may lose who loses one behind both proxies.
	loginSlack = 2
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
	kind harmKind
	user int
	home int           // the server of the user's first session
	wait time.Duration // zero for a loss

	visitedServers int // how many servers are the home of a user who keeps opening pages
}

func (h harm) isWait() bool { return h.kind == sessionWait || h.kind == pageWait }
func (h harm) isLoss() bool { return !h.isWait() }

func (h harm) String() string {
	if h.isWait() {
		return fmt.Sprintf("%s (user %d, %.0f s)", h.kind, h.user, h.wait.Seconds())
	}
	return fmt.Sprintf("%s (user %d)", h.kind, h.user)
}

// harmsOf returns the harms in one run that the other run of the same site does not have. A wait is compared with the longest of any
// user, because it is chance whose retry comes at a good moment. A loss is compared with the same user's.
func harmsOf(run, other []outcome) (harms []harm) {
	var otherSessionWait, otherPageWait time.Duration
	for _, o := range other {
		otherSessionWait = max(otherSessionWait, o.sessionWait.longest)
		otherPageWait = max(otherPageWait, o.pageWait.longest)
	}
	isVisited := map[int]bool{}
	for n, own := range run {
		if !staysOnPage(n) {
			isVisited[own.home] = true
		}
	}
	for n, own := range run {
		addIf := func(holds bool, kind harmKind, wait time.Duration) {
			if holds {
				harms = append(harms, harm{kind: kind, user: n, home: own.home, wait: wait, visitedServers: len(isVisited)})
			}
		}
		addIf(own.sessionWait.longest > otherSessionWait+slack, sessionWait, own.sessionWait.longest)
		addIf(own.pageWait.longest > otherPageWait+slack, pageWait, own.pageWait.longest)

		twin := other[n]
		lossBoughtWayIn := twin.endsLockedOut || twin.sessionWait.longest >= own.sessionWait.longest+slack
		if lossBoughtWayIn {
			continue
		}
		losesMoreLogins := (own.lostLogins > 0 && twin.lostLogins == 0) || own.lostLogins > twin.lostLogins+loginSlack
		addIf(losesMoreLogins, lostLogin, 0)
		addIf(own.lostSessions > 0 && twin.lostSessions == 0, lostSession, 0)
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
		worse:   harmsOf(behindBalancer, behindPlain),
		better:  harmsOf(behindPlain, behindBalancer),
		details: describe(behindBalancer, behindPlain),
	}
}
