package backend

import (
	"context"
	"errors"
	"slices"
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
)

var (
	errBusy      = errors.New("too many requests wait for the backend")
	errDown      = errors.New("the backend is down")
	errAbandoned = errors.New("the client's session has ended, or its request has used up its time")
)

// lane bounds one kind of request, so that slow calls keep nobody from logging in, and strangers' handshakes keep no user
// from subscribing. A request waits for a place in its party's share, and then for one in the lane, each in order of arrival.
type lane struct {
	// fixed after construction
	timeout   time.Duration
	maxAnswer int
	running   chan struct{}

	mu sync.Mutex
	// guarded by mu
	entered   int
	shares    map[string]*share // by party, while it has requests
	failed    []string          // the party of each failure that counts, since the last answer
	nextProbe time.Time         // while down
}

type share struct {
	running chan struct{}
	entered int // guarded by the lane
}

func newLane(timeout time.Duration, maxAnswer int) *lane {
	return &lane{timeout: timeout, maxAnswer: maxAnswer, running: make(chan struct{}, maxRunning), shares: make(map[string]*share)}
}

// enter waits until a request may be sent. Without an error, leave must be called when it is over.
func (l *lane) enter(ctx context.Context, party string) (leave func(), err error) {
	own, err := l.join(party)
	if err != nil {
		return nil, err
	}
	var held []chan struct{}
	leave = func() {
		for _, places := range held {
			<-places
		}
		l.quit(party, own)
	}
	timer := time.NewTimer(maxWait)
	defer timer.Stop()
	for _, places := range []chan struct{}{own.running, l.running} {
		select {
		case places <- struct{}{}:
			held = append(held, places)
		case <-timer.C:
			leave()
			return nil, errBusy
		case <-ctx.Done():
			leave()
			return nil, errAbandoned
		}
	}
	if !l.maySend() {
		leave()
		return nil, errDown
	}
	return leave, nil
}

func (l *lane) join(party string) (*share, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	own := l.shares[party]
	switch {
	case l.pausesLocked():
		return nil, errDown
	case l.entered >= maxEntered, own != nil && own.entered >= maxPartyEntered:
		return nil, errBusy
	case own == nil:
		own = &share{running: make(chan struct{}, maxPartyRunning)}
		l.shares[party] = own
	}
	l.entered++
	own.entered++
	return own, nil
}

func (l *lane) quit(party string, own *share) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entered--
	if own.entered--; own.entered == 0 {
		delete(l.shares, party)
	}
}

// maySend lets one request in each probePause through while the backend is down.
func (l *lane) maySend() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.pausesLocked() {
		return false
	}
	l.nextProbe = time.Now().Add(probePause)
	return true
}

func (l *lane) downLocked() bool   { return len(l.failed) >= failuresUntilDown }
func (l *lane) pausesLocked() bool { return l.downLocked() && time.Now().Before(l.nextProbe) }

// health is what one request has shown of the backend.
type health int

const (
	answering health = iota // if only with an error
	silent                  // perhaps because of what this client sent, so it counts once for each party
	absent                  // which no client can cause
)

// observe notes the outcome of a request, and reports whether the backend now counts as down, and whether that is new.
func (l *lane) observe(party string, h health) (down, changed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	was := l.downLocked()
	switch {
	case h == answering:
		l.failed = nil
	case !was && (h == absent || !slices.Contains(l.failed, party)):
		l.failed = append(l.failed, party)
	}
	return l.downLocked(), l.downLocked() != was
}
