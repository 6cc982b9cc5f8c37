package cluster

import (
	"context"
	"sync"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// event is a gossip update about one incarnation. A later event replaces an unread earlier one, but
// keeps its goodbye flag.
type event struct {
	member  string // name in the gossip
	addr    string // empty when the event is a goodbye and nothing else
	meta    []byte
	gone    bool
	goodbye bool // the node said that it is about to go
}

// maxGoodbyes is how many unread events make the inbox refuse a bare goodbye.
const maxGoodbyes = 4096

// inbox hands events from memberlist's callbacks, which run under its lock, to the
// updater. It never blocks, and it is bounded by the number of incarnations that the
// gossip holds; goodbyes, which anyone can send, count up to maxGoodbyes.
type inbox struct {
	// Fixed after construction.
	wake chan struct{} // holds one token while there may be something to read

	mu      sync.Mutex
	pending map[string]event // guarded by mu
}

func newInbox() *inbox {
	return &inbox{wake: make(chan struct{}, 1), pending: make(map[string]event)}
}

func (in *inbox) put(ev event) {
	in.mu.Lock()
	before, ok := in.pending[ev.member]
	switch {
	case ok && ev.addr == "":
		before.goodbye = true
		in.pending[ev.member] = before
	case ev.addr == "" && len(in.pending) >= maxGoodbyes:
		// Dropped: the sender will be marked Failed instead of Left.
	default:
		ev.goodbye = ev.goodbye || before.goodbye
		in.pending[ev.member] = ev
	}
	in.mu.Unlock()
	notify(in.wake)
}

// takeAll returns what is pending and forgets it.
func (in *inbox) takeAll() map[string]event {
	in.mu.Lock()
	defer in.mu.Unlock()
	if len(in.pending) == 0 {
		return nil
	}
	taken := in.pending
	in.pending = make(map[string]event)
	return taken
}

// updater turns events into views. It belongs to one goroutine.
type updater struct {
	// Fixed after construction.
	inbox       *inbox
	hub         *viewHub
	logs        *gossipLog
	doubleAfter time.Duration
	markSynced  chan struct{} // a token: close synced once what was pending is published
	synced      chan struct{}
	flushes     chan chan struct{} // each channel received is closed once pending events are published

	// Owned by the goroutine of run.
	table    *table
	isSynced bool
}

// run applies events until ctx ends, and then those still pending.
func (u *updater) run(ctx context.Context) {
	var duplicates <-chan time.Time // set while two nodes of one name are watched
	for {
		var flushed chan struct{}
		sync, ended := false, false
		select {
		case <-ctx.Done():
			ended = true
		case <-u.inbox.wake:
		case <-duplicates:
		case <-u.markSynced:
			sync = true
		case flushed = <-u.flushes:
		}
		u.applyPending()
		if flushed != nil {
			close(flushed)
		}
		if sync && !u.isSynced {
			u.isSynced = true
			close(u.synced)
		}
		if ended {
			return
		}
		duplicates = u.logDuplicates()
	}
}

// flush waits until the view includes all earlier events. Any goroutine may call it during run.
func (u *updater) flush() {
	done := make(chan struct{})
	u.flushes <- done
	<-done
}

// applyPending applies what is pending and publishes a view if anything changed.
func (u *updater) applyPending() {
	changed := false
	for member, ev := range u.inbox.takeAll() {
		n, what, err := u.table.applyEvent(ev, time.Now())
		if err != nil {
			u.logs.logLimited(lineMalformed, zapcore.WarnLevel, "node ignored: "+err.Error(),
				zap.String("node", member), zap.String("addr", ev.addr))
			continue
		}
		changed = changed || what != changeNone
		u.logChange(n, what)
	}
	if changed {
		u.hub.publishView(u.table.buildView())
	}
}

func (u *updater) logChange(n Node, what change) {
	var text string
	level := zapcore.InfoLevel
	switch {
	case what == changeJoined:
		text = "node joined"
	case what == changeGone && n.State == Left:
		text = "node left"
	case what == changeGone:
		text, level = "node failed", zapcore.WarnLevel
	default:
		return
	}
	u.logs.log.Log(level, text, zap.String("name", n.Name), zap.String("tag", n.Tag),
		zap.String("role", string(n.Role)), zap.String("url", n.URL), zap.String("gossip", n.Addr))
}

// logDuplicates logs pairs of nodes that go on living under one name, and returns
// when to look again.
func (u *updater) logDuplicates() <-chan time.Time {
	due, wait := u.table.dueDuplicates(time.Now(), u.doubleAfter)
	for _, pair := range due {
		a, b := u.table.live[pair.a], u.table.live[pair.b]
		u.logs.log.Error("two live nodes have the same name; give each its own",
			zap.String("name", a.Name), zap.String("tag", a.Tag), zap.String("gossip", a.Addr),
			zap.String("other_tag", b.Tag), zap.String("other_gossip", b.Addr))
	}
	if wait == 0 {
		return nil
	}
	return time.After(wait)
}
