package cluster

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// change says what an event did to the table.
type change uint8

const (
	changeNone    change = iota // nothing new
	changeJoined                // an incarnation came, or came back
	changeUpdated               // a live incarnation's metadata changed
	changeGone                  // a live one went, or one was heard of only as gone
)

// table is all that is known of the incarnations. It belongs to the updater's
// goroutine and has no lock.
type table struct {
	live  map[string]Node // by name in the gossip
	gone  []Node          // the oldest first, at most limit
	limit int

	goodbyes   map[string]bool         // the live nodes that have said goodbye
	duplicates map[duplicate]time.Time // when each pair was first seen; zero once reported
}

// duplicate is a pair of live incarnations of one stable name.
type duplicate struct{ a, b string }

func newTable(limit int) *table {
	return &table{live: make(map[string]Node), limit: limit, goodbyes: make(map[string]bool), duplicates: make(map[duplicate]time.Time)}
}

// applyEvent applies one event. If the metadata is invalid, it returns an error and changes nothing, except
// that a known node's departure is applied anyway.
func (t *table) applyEvent(ev event, now time.Time) (Node, change, error) {
	if ev.addr == "" {
		return t.applyGoodbye(ev.member)
	}
	n, err := decodeMeta(ev.meta)
	if err == nil && n.memberName() != ev.member {
		err = fmt.Errorf("metadata: belongs to %q, not to %q", n.memberName(), ev.member)
	}
	n.Addr = ev.addr
	known, wasLive := t.live[ev.member]
	if err != nil {
		if !ev.gone || !wasLive {
			return Node{}, changeNone, err
		}
		n = known
	}
	if ev.goodbye || (ev.gone && known.State == Leaving) {
		n.State = Leaving
	}
	if ev.gone {
		n.State = n.State.afterDeparture()
		// A comet that falls silent while its sessions move away may only be paused.
		mayStillMoveSessions := wasLive && n.Role == RoleComet && n.MoveKey != "" && !ev.goodbye && !t.goodbyes[ev.member]
		if mayStillMoveSessions {
			n.State = Failed
		}
		t.removeLive(ev.member)
		t.addGone(n)
		return n, changeGone, nil
	}
	t.live[ev.member] = n
	if ev.goodbye {
		t.goodbyes[ev.member] = true
	}
	if !wasLive {
		t.gone = slices.DeleteFunc(t.gone, func(g Node) bool { return g.memberName() == ev.member })
		t.noteDuplicates(n, now)
		return n, changeJoined, nil
	}
	if n == known {
		return n, changeNone, nil
	}
	return n, changeUpdated, nil
}

// applyGoodbye marks a live node as Leaving. If the news of its departure has come first, it marks the node as Left.
func (t *table) applyGoodbye(member string) (Node, change, error) {
	if i := slices.IndexFunc(t.gone, func(g Node) bool { return g.State == Failed && g.memberName() == member }); i >= 0 {
		t.gone[i].State = Left
		return t.gone[i], changeGone, nil
	}
	n, ok := t.live[member]
	if ok {
		t.goodbyes[member] = true
	}
	if !ok || n.State == Leaving {
		return n, changeNone, nil
	}
	n.State = Leaving
	t.live[member] = n
	return n, changeUpdated, nil
}

func (t *table) removeLive(member string) {
	delete(t.live, member)
	delete(t.goodbyes, member)
	maps.DeleteFunc(t.duplicates, func(o duplicate, _ time.Time) bool { return o.a == member || o.b == member })
}

// addGone adds n to t.gone, evicting the oldest entries if necessary.
func (t *table) addGone(n Node) {
	t.gone = slices.DeleteFunc(t.gone, func(g Node) bool { return g.memberName() == n.memberName() })
	t.gone = append(t.gone, n)
	if over := len(t.gone) - t.limit; over > 0 {
		t.gone = slices.Delete(t.gone, 0, over)
	}
}

func (t *table) noteDuplicates(n Node, now time.Time) {
	for member, other := range t.live {
		if other.sameNode(&n) && member != n.memberName() {
			t.duplicates[duplicate{member, n.memberName()}] = now
		}
	}
}

// dueDuplicates returns the pairs of live incarnations that have shared a name for at least patience,
// each pair only once, and the time until the next may be due (0 for never). A killed and restarted
// node forms such a pair until its failure is detected; two nodes configured with the same name do so
// permanently.
func (t *table) dueDuplicates(now time.Time, patience time.Duration) (due []duplicate, wait time.Duration) {
	for pair, since := range t.duplicates {
		if since.IsZero() {
			continue
		}
		if left := patience - now.Sub(since); left > 0 {
			if wait == 0 || left < wait {
				wait = left
			}
			continue
		}
		t.duplicates[pair] = time.Time{}
		due = append(due, pair)
	}
	return due, wait
}

// importFormerView imports the view of an earlier incarnation of self. It raises the limit to fit all nodes
// that were live in that view.
func (t *table) importFormerView(former *View, self *Node) {
	var lived []Node
	for _, n := range former.Nodes {
		switch {
		case n.sameNode(self):
			n.State = Left // nobody has to look for it
			t.addGone(n)
		case n.State.Live():
			n.State = Failed
			lived = append(lived, n)
		default:
			t.addGone(n)
		}
	}
	t.limit = max(t.limit, len(lived))
	for _, n := range lived {
		t.addGone(n)
	}
}

// buildView makes a snapshot.
func (t *table) buildView() *View {
	nodes := make([]Node, 0, len(t.live)+len(t.gone))
	nodes = slices.AppendSeq(nodes, maps.Values(t.live))
	return newView(append(nodes, t.gone...))
}
