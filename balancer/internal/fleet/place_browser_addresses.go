package fleet

import "sync"

const (
	// heavyBrowsers is how many recent new browsers make an address heavy.
	heavyBrowsers = 50
	// maxCountedAddresses limits the addresses that are counted for one server.
	maxCountedAddresses = 256
)

// addressCounts finds the heavy addresses among those that lead to one server. An address is a key of
// [rendezvous.Prefixes], so a whole network may count as one.
//
// This is the Misra-Gries summary. A count is never too high, so no traffic from other addresses can make a light address
// seem heavy. It is too low by at most one for every maxCountedAddresses browsers, so an address is overlooked only if it
// adds very little to the server's load.
type addressCounts struct {
	mu sync.Mutex
	// Guarded by mu, under which no other lock is taken.
	browsers map[uint64]int64 // in units of which oneBrowser is one
}

func (a *addressCounts) isHeavy(key uint64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.browsers[key] >= heavyBrowsers*oneBrowser
}

// add counts a new browser. If there is no room for its address, it cancels one browser of every other address instead.
// Each of those was added before, so the average cost is constant.
func (a *addressCounts) add(key uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.browsers == nil {
		a.browsers = make(map[uint64]int64)
	}
	if _, isCounted := a.browsers[key]; isCounted || len(a.browsers) < maxCountedAddresses {
		a.browsers[key] += oneBrowser
		return
	}
	a.reduceLocked(func(n int64) int64 { return n - oneBrowser })
}

// decay forgets a tenth of each count.
func (a *addressCounts) decay() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.reduceLocked(func(n int64) int64 { return n - n/10 })
}

// reduceLocked lowers all counts, and drops the addresses that have less than half a browser left.
func (a *addressCounts) reduceLocked(lower func(int64) int64) {
	for key, n := range a.browsers {
		if rest := lower(n); rest >= oneBrowser/2 {
			a.browsers[key] = rest
		} else {
			delete(a.browsers, key)
		}
	}
}
