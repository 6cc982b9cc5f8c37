package backend

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"
)

// The limits of one lane.
const (
	maxRunning      = 32
	maxEntered      = 2048 // running or waiting
	maxPartyRunning = 8
	maxPartyEntered = 128
	maxWait         = 2 * time.Second

	failuresUntilDown = 5
	probePause        = time.Second
	maxSuspects       = 100
	suspicion         = 30 * time.Second
)

// allSuspects is the party in whose share the requests of all suspects are.
const allSuspects = ""

var (
	errBusy      = errors.New("too many requests wait for the backend")
	errDown      = errors.New("the backend is down")
	errAbandoned = errors.New("the client's request has used up its time, or the comet stops")
)

// lane bounds one kind of request, so that slow calls keep nobody from logging in, and strangers' handshakes keep no user
// from subscribing. A request waits for a place in its party's share, and then for one in the lane, each in order of arrival.
//
// What a client sends may make the backend hang or fail. So a failure makes its party a suspect, and only suspects are held
// back, until there are too many of them to blame.
type lane struct {
	// fixed after construction
	timeout   time.Duration
	maxAnswer int
	running   chan struct{}
	gate      chan struct{} // held while waiting for running, so that those who skip it have one request ahead of them, not all

	mu sync.Mutex
	// guarded by mu
	entered   int
	shares    map[string]*share    // by party, while it has requests
	suspects  map[string]time.Time // when the last request of each has failed
	failures  int                  // since the last answer
	nextProbe time.Time            // while down
}

type share struct {
	party   string
	running chan struct{}
	entered int // guarded by the lane
}

func newLane(timeout time.Duration, maxAnswer int) *lane {
	return &lane{
		timeout: timeout, maxAnswer: maxAnswer, running: make(chan struct{}, maxRunning), gate: make(chan struct{}, 1),
		shares: make(map[string]*share), suspects: make(map[string]time.Time),
	}
}

// enter waits until a request that has joined a share may be sent. Without an error, leave must be called when it is
// over. An urgent request passes the others, and waits for as long as ctx lets it.
func (l *lane) enter(ctx context.Context, own *share, party string, urgent bool) (leave func(), err error) {
	if ctx.Err() != nil {
		l.quit(own)
		return nil, errAbandoned
	}
	var timeout <-chan time.Time
	if !urgent {
		timeout = time.After(maxWait)
	}
	take := func(places chan struct{}) bool {
		select {
		case places <- struct{}{}:
			return true
		case <-timeout:
			err = errBusy
		case <-ctx.Done():
			err = errAbandoned
		}
		return false
	}
	if !take(own.running) {
		l.quit(own)
		return nil, err
	}
	if urgent {
		take(l.running)
	} else if take(l.gate) {
		take(l.running)
		<-l.gate
	}
	if err != nil {
		<-own.running
		l.quit(own)
		return nil, err
	}
	leave = func() {
		<-l.running
		<-own.running
		l.quit(own)
	}
	if !l.maySend(party) {
		leave()
		return nil, errDown
	}
	return leave, nil
}

// join counts a request, if there is room for it to wait. Without an error, enter must follow.
func (l *lane) join(party string) (*share, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.suspects, func(_ string, failed time.Time) bool { return time.Since(failed) > suspicion })
	if l.pausesLocked(party) {
		return nil, errDown
	}
	if _, is := l.suspects[party]; is {
		party = allSuspects
	}
	own := l.shares[party]
	switch {
	case l.entered >= maxEntered, own != nil && own.entered >= maxPartyEntered:
		return nil, errBusy
	case own == nil:
		own = &share{party: party, running: make(chan struct{}, maxPartyRunning)}
		l.shares[party] = own
	}
	l.entered++
	own.entered++
	return own, nil
}

func (l *lane) quit(own *share) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entered--
	if own.entered--; own.entered == 0 {
		delete(l.shares, own.party)
	}
}

// maySend lets one request in each probePause through, of those that are held back.
func (l *lane) maySend(party string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.pausesLocked(party) {
		return false
	}
	l.nextProbe = time.Now().Add(probePause)
	return true
}

func (l *lane) downLocked() bool { return l.failures >= failuresUntilDown }

func (l *lane) pausesLocked(party string) bool {
	_, suspect := l.suspects[party]
	tooMany := min(l.failures, len(l.suspects)) >= maxSuspects
	return l.downLocked() && (suspect || tooMany) && time.Now().Before(l.nextProbe)
}

// observe notes the outcome of a request, and reports whether the backend now counts as down, and whether that is new.
func (l *lane) observe(party string, answered bool) (down, changed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	was := l.downLocked()
	if answered {
		l.failures = 0
		delete(l.suspects, party)
	} else {
		l.failures++
		if len(l.suspects) < maxSuspects {
			l.suspects[party] = time.Now()
		}
	}
	return l.downLocked(), l.downLocked() != was
}
