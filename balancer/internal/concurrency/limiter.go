package concurrency

import (
	"container/list"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// Deadline is how long a request holds its place without a reply.
	Deadline = 3 * time.Second
	// stepsPerSession is how many of an admitted client's next steps take a place, and maxNextSteps limits those that are
	// expected at once. The steps of older sessions thus cannot keep new ones out.
	stepsPerSession = 2
	maxNextSteps    = 4096
)

// Limiter has the places of one server. Its zero value is ready.
type Limiter struct {
	nextSteps atomic.Int64 // that are expected; changed under mu

	mu sync.Mutex
	// Guarded by mu.
	limit        limit
	clients      map[uint64]*client // those that hold a place or wait for one
	turns        list.List          // of *client: those that wait and may hold another place, in the order of their turns
	held         list.List          // of *Place, oldest first
	overdue      list.List          // of *Place, oldest first: those past the deadline that have not counted as slow yet
	waiting      int
	inProgress   [numSteps]int // including requests that are past the deadline
	addressesAt  [numSteps]int // that hold places, by the step of their first one
	lastAdmitted time.Time
	timer        *time.Timer // for the deadline of the oldest place
	wakeUps      []func()    // to be called after unlocking
}

// client is everybody at one address.
type client struct {
	address uint64
	held    int
	step    Step          // of the place with which held began
	queue   list.List     // of *Place
	turn    *list.Element // in Limiter.turns, or nil
}

// Reserve returns a place for a new session, which the caller may have to wait for. It must be ended in any case.
func (l *Limiter) Reserve(step Step, address uint64) *Place {
	now := l.lock()
	defer l.unlock(now)
	c := l.clientAt(address)
	p := &Place{limiter: l, client: c, step: step, state: waiting}
	p.at = c.queue.PushBack(p)
	l.waiting++
	l.review(c)
	return p
}

// Enter takes a place without waiting, for a request that has been admitted already. It returns nil if the address holds its
// share of the places.
func (l *Limiter) Enter(step Step, address uint64) *Place {
	now := l.lock()
	defer l.unlock(now)
	return l.enter(step, address, now)
}

// Follow is Enter for a request that may be the next step of an admitted client. It also returns nil if no such step is expected.
func (l *Limiter) Follow(step Step, address uint64) *Place {
	if l.nextSteps.Load() == 0 {
		return nil
	}
	now := l.lock()
	defer l.unlock(now)
	if l.nextSteps.Load() == 0 {
		return nil
	}
	l.nextSteps.Add(-1)
	return l.enter(step, address, now)
}

// Dismiss ends all waiting without a place, because the sessions should begin elsewhere.
func (l *Limiter) Dismiss() {
	now := l.lock()
	defer l.unlock(now)
	for _, c := range l.clients {
		for c.queue.Len() > 0 {
			l.release(c.queue.Front().Value.(*Place), ended)
		}
	}
}

// Status describes a Limiter.
type Status struct {
	Limit, Held, Waiting int
	// PerSecond estimates how many sessions a second the server can begin.
	PerSecond float64
}

// Status returns the present state.
func (l *Limiter) Status() Status {
	now := l.lock()
	defer l.unlock(now)
	return Status{Limit: l.limit.places(), Held: l.held.Len(), Waiting: l.waiting, PerSecond: l.limit.perSecond()}
}

// lock takes the lock, applies the deadlines, and returns the time.
func (l *Limiter) lock() time.Time {
	l.mu.Lock()
	now := time.Now()
	for oldest := l.oldest(); oldest != nil && now.Sub(oldest.began) >= Deadline; oldest = l.oldest() {
		l.release(oldest, overdue)
		oldest.at = l.overdue.PushBack(oldest)
	}
	l.countSlowRequests(now)
	if now.Sub(l.lastAdmitted) > 2*Deadline {
		l.nextSteps.Store(0)
	}
	return now
}

// countSlowRequests lowers the limit for overdue requests without waiting for their replies. If the server's baseline is near
// the deadline or above it, a request is overdue for a while before it is slow.
func (l *Limiter) countSlowRequests(now time.Time) {
	for l.overdue.Len() > 0 {
		p := l.overdue.Front().Value.(*Place)
		latency := now.Sub(p.began)
		if latency <= l.limit.tolerated(p.step) {
			return
		}
		l.overdue.Remove(p.at)
		l.limit.adapt(sample{step: p.step, address: p.client.address, latency: latency}, false)
	}
}

// unlock gives out the free places, releases the lock, and wakes those whose wait has ended.
func (l *Limiter) unlock(now time.Time) {
	for l.held.Len() < l.limit.places() && l.turns.Len() > 0 {
		c := l.turns.Remove(l.turns.Front()).(*client)
		c.turn = nil
		if c.held < l.share() { // the share may have shrunk since it got its turn
			l.admit(c.queue.Front().Value.(*Place), now)
		}
	}
	if l.waiting > 0 && l.timer == nil {
		l.timer = time.AfterFunc(l.oldest().began.Add(Deadline).Sub(now), l.handleDeadline)
	}
	wakeUps := l.wakeUps
	l.wakeUps = nil
	l.mu.Unlock()
	for _, wake := range wakeUps {
		wake()
	}
}

func (l *Limiter) handleDeadline() {
	now := l.lock()
	defer l.unlock(now)
	l.timer = nil
}

func (l *Limiter) oldest() *Place {
	if first := l.held.Front(); first != nil {
		return first.Value.(*Place)
	}
	return nil
}

// mayGrowFor reports whether a prompt reply to a request justifies another place. It does not if nobody needs one, or if more of
// the other clients are held up in another step.
func (l *Limiter) mayGrowFor(p *Place) bool {
	others := l.addressesAt
	if p.client.held > 0 {
		others[p.client.step]--
	}
	return l.waiting > 0 && others[p.step]+1 >= slices.Max(others[:])
}

// wasCalm reports whether a request that is ending has had about as few others beside it as the lowest limit allows. If
// replies come later than the deadline, that includes some whose places have been freed. But if their number has fallen, the
// server was working off a backlog, in which the request had to wait.
func (l *Limiter) wasCalm(p *Place) bool {
	before, after := p.inProgressAtStart, l.inProgress[p.step]
	isSteadyAtLowestLimit := l.limit.places() == minLimit && before <= after && after <= initialLimit
	return max(before, after) <= minLimit || isSteadyAtLowestLimit
}

// share is how many places one address may hold.
func (l *Limiter) share() int { return l.limit.places() * 3 / 4 }

func (l *Limiter) clientAt(address uint64) *client {
	if l.clients == nil {
		l.clients = map[uint64]*client{}
	}
	if l.clients[address] == nil {
		l.clients[address] = &client{address: address}
	}
	return l.clients[address]
}

// review gives a client a turn or takes it away, and forgets a client that has nothing left. It follows each change of the client.
func (l *Limiter) review(c *client) {
	switch needsTurn := c.queue.Len() > 0 && c.held < l.share(); {
	case needsTurn && c.turn == nil:
		c.turn = l.turns.PushBack(c)
	case !needsTurn && c.turn != nil:
		l.turns.Remove(c.turn)
		c.turn = nil
	}
	if c.held == 0 && c.queue.Len() == 0 {
		delete(l.clients, c.address)
	}
}

func (l *Limiter) enter(step Step, address uint64, now time.Time) *Place {
	c := l.clientAt(address)
	if c.held >= l.share() {
		return nil
	}
	p := &Place{limiter: l, client: c, step: step}
	l.hold(p, now)
	return p
}

func (l *Limiter) admit(p *Place, now time.Time) {
	l.leaveQueue(p)
	l.hold(p, now)
	l.lastAdmitted = now
	l.nextSteps.Store(min(l.nextSteps.Load()+stepsPerSession, maxNextSteps))
}

func (l *Limiter) leaveQueue(p *Place) {
	p.client.queue.Remove(p.at)
	l.waiting--
	if p.wake != nil {
		l.wakeUps = append(l.wakeUps, p.wake)
		p.wake = nil
	}
}

func (l *Limiter) hold(p *Place, now time.Time) {
	l.inProgress[p.step]++
	p.state = held
	p.began = now
	p.inProgressAtStart = l.inProgress[p.step]
	p.at = l.held.PushBack(p)
	p.client.held++
	if p.client.held == 1 {
		p.client.step = p.step
		l.addressesAt[p.step]++
	}
	l.review(p.client)
}

// release frees a place or withdraws it from the queue, and leaves it in the state to.
func (l *Limiter) release(p *Place, to state) {
	isInProgress := p.state == held || p.state == overdue
	if isInProgress && to == ended {
		l.inProgress[p.step]--
	}
	switch p.state {
	case waiting:
		l.leaveQueue(p)
		l.review(p.client)
	case held:
		l.held.Remove(p.at)
		p.client.held--
		if p.client.held == 0 {
			l.addressesAt[p.client.step]--
		}
		l.review(p.client)
	case overdue:
		l.overdue.Remove(p.at) // unless it has left the list already
	case ended:
	}
	p.state = to
}
