package limit

import (
	"cmp"
	"container/list"
	"sync"
	"time"
)

const (
	// placeDeadline is how long a request holds its place without a reply. CometD's clients have given up by then.
	placeDeadline = 10 * time.Second
	// promptReply is the least patience that a client has left when its request has waited as long as it may.
	promptReply = time.Second
	// reviewInterval is how often a queue is checked for the places that the passing of time frees or adds.
	reviewInterval = 50 * time.Millisecond
)

// Places are those for one kind of request at one server. The zero value is ready.
type Places struct {
	mu sync.Mutex
	// Guarded by mu.
	window  window
	pace    pace
	clients map[uint64]*client // those that hold a place or wait for one
	turns   list.List          // of *client: those that wait, in the order of their turns
	held    list.List          // of *Place, oldest first
	extra   int                // of those, the ones beyond the window
	waiting int
	timer   *time.Timer // runs while somebody waits
	wakeUps []func()    // to be called after unlocking
}

// client is everybody at one address.
type client struct {
	address uint64
	held    int
	queue   list.List     // of *Place, newest first
	turn    *list.Element // in Places.turns, unless queue is empty
}

// Reserve returns a place that the caller may have to wait for. It must be ended in any case.
func (l *Places) Reserve(address uint64) *Place {
	now := l.lock()
	defer l.unlock(now)
	c := l.clientAt(address)
	p := &Place{limiter: l, client: c, state: waiting}
	if places := l.window.places(); l.waiting == 0 && l.hasRoom(places) && !c.hasShareOf(places) {
		l.hold(p, now)
		return p
	}
	p.at = c.queue.PushFront(p)
	l.waiting++
	if c.turn == nil {
		c.turn = l.turns.PushBack(c)
	}
	if c.held == 0 {
		l.turns.MoveToFront(c.turn)
	}
	return p
}

// Enter takes a place without waiting, for a request that has been admitted already. It returns nil if the address holds its
// share of the places.
func (l *Places) Enter(address uint64) *Place {
	now := l.lock()
	defer l.unlock(now)
	c := l.clientAt(address)
	if c.hasShareOf(l.window.places()) {
		return nil
	}
	p := &Place{limiter: l, client: c}
	l.hold(p, now)
	return p
}

// Dismiss ends all waiting without a place, because the requests should be routed again.
func (l *Places) Dismiss() {
	now := l.lock()
	defer l.unlock(now)
	for l.turns.Len() > 0 {
		c := l.turns.Front().Value.(*client)
		l.release(firstOf(&c.queue), ended)
	}
}

// PlacesStatus describes [Places].
type PlacesStatus struct {
	Limit, Held, Waiting int
}

// Status returns the present state.
func (l *Places) Status() PlacesStatus {
	now := l.lock()
	defer l.unlock(now)
	return PlacesStatus{Limit: l.window.places(), Held: l.held.Len(), Waiting: l.waiting}
}

// lock takes the lock, applies the deadlines, and returns the time.
func (l *Places) lock() time.Time {
	l.mu.Lock()
	now := time.Now()
	l.window.advance(now)
	for p := firstOf(&l.held); p != nil && now.Sub(p.began) > placeDeadline; p = firstOf(&l.held) {
		l.release(p, writtenOff)
	}
	return now
}

// unlock gives out the free places, releases the lock, and wakes those whose wait has ended.
func (l *Places) unlock(now time.Time) {
	l.admitWaiters(now)
	if l.waiting > 0 {
		l.window.openIfSilent(firstOf(&l.held).began)
		l.admitWaiters(now)
	}
	if l.waiting > 0 && l.timer == nil {
		l.timer = time.AfterFunc(reviewInterval, l.review)
	}
	wakeUps := l.wakeUps
	l.wakeUps = nil
	l.mu.Unlock()
	for _, wake := range wakeUps {
		wake()
	}
}

func (l *Places) review() {
	now := l.lock()
	defer l.unlock(now)
	l.timer = nil
}

func (l *Places) hasRoom(places int) bool { return l.held.Len()-l.extra < places }

func (l *Places) admitWaiters(now time.Time) {
	places := l.window.places()
	for l.hasRoom(places) {
		turn := l.turns.Front()
		if turn != nil && turn.Value.(*client).hasShareOf(places) {
			turn = turn.Next() // While places are free, only one address can have its share.
		}
		if turn == nil {
			return
		}
		l.turns.MoveToBack(turn)
		p := firstOf(&turn.Value.(*client).queue)
		l.leaveQueue(p)
		l.hold(p, now)
	}
}

// noteAccepted frees the places that an accepted request has overtaken.
func (l *Places) noteAccepted(accepted *Place) {
	l.window.noteAccepted(accepted.began, firstOf(&l.held).began)
	for p := firstOf(&l.held); p.began.Before(accepted.began); p = firstOf(&l.held) {
		l.window.addCredit(p.began)
		l.release(p, writtenOff)
	}
}

// firstOf returns the first of a list of places, or nil.
func firstOf(places *list.List) *Place {
	if first := places.Front(); first != nil {
		return first.Value.(*Place)
	}
	return nil
}

// hasShareOf reports whether the address has to leave the rest of the places to others.
func (c *client) hasShareOf(places int) bool { return c.held >= places*7/8 }

func (l *Places) clientAt(address uint64) *client {
	if l.clients == nil {
		l.clients = map[uint64]*client{}
	}
	if l.clients[address] == nil {
		l.clients[address] = &client{address: address}
	}
	return l.clients[address]
}

func (l *Places) leaveQueue(p *Place) {
	c := p.client
	c.queue.Remove(p.at)
	l.waiting--
	if c.queue.Len() == 0 {
		l.turns.Remove(c.turn)
		c.turn = nil
	}
	if p.wake != nil {
		l.wakeUps = append(l.wakeUps, p.wake)
		p.wake = nil
	}
}

func (l *Places) hold(p *Place, now time.Time) {
	p.state = held
	p.began = now
	p.at = l.held.PushBack(p)
	p.inProgress = l.held.Len()
	if p.isExtra {
		l.extra++
	} else {
		p.client.held++
	}
}

// release frees a place or withdraws it from the queue, and leaves it in the state to.
func (l *Places) release(p *Place, to state) {
	from := p.state
	p.state = to
	c := p.client
	switch from {
	case waiting:
		l.leaveQueue(p)
	case held:
		l.held.Remove(p.at)
		if p.isExtra {
			l.extra--
			return
		}
		c.held--
	case writtenOff, ended:
		return
	}
	if c.held == 0 && c.queue.Len() == 0 {
		delete(l.clients, c.address)
	}
}

// assumedWorkers is how many requests a server is taken to work on at once, if it has been sent fewer.
const assumedWorkers = 8

// pace estimates how fast a server accepts requests. Drains go by it, and the window does not. Its zero value is ready.
type pace struct {
	secondsEach float64 // a moving average
}

// add records the latency of an accepted request, which was one of so many in progress.
func (p *pace) add(latency time.Duration, inProgress int) {
	sample := max(latency, time.Millisecond).Seconds() / float64(max(inProgress, assumedWorkers))
	p.secondsEach = (3*cmp.Or(p.secondsEach, sample) + sample) / 4
}

// perSecond returns the estimate. Without a sample, a request is taken to need a second.
func (p *pace) perSecond() float64 { return 1 / cmp.Or(p.secondsEach, 1.0/assumedWorkers) }

// SlowerPace estimates how many requests a second the slower of two limiters can have accepted.
// One that has accepted nothing yet does not count.
func SlowerPace(a, b *Places) float64 {
	slower := pace{secondsEach: max(a.secondsEach(), b.secondsEach())}
	return slower.perSecond()
}

func (l *Places) secondsEach() float64 {
	now := l.lock()
	defer l.unlock(now)
	return l.pace.secondsEach
}
