package presence

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/halleycomet/halley/comet"
)

const (
	// maxNames is how many users a watcher is told by name.
	maxNames = 200
	// notifyPause is the pause between two rounds of messages to watchers.
	notifyPause = 500 * time.Millisecond
)

// audience is who watches a room at this comet.
type audience struct {
	room, channel string
	// The watchers that have had a list, and those that wait for one.
	told, waiting map[*comet.Session]struct{}
	// How many users the former know of, and what has changed since.
	count  int
	untold changes[string]
}

// message is what watchers get. It has Users, or Joined and Left, or neither.
type message struct {
	Users  []string `json:"users,omitzero"`
	Joined []string `json:"joined,omitzero"`
	Left   []string `json:"left,omitzero"`
	Count  int      `json:"count"`
}

// updateWatcher has a session wait for a list if it is subscribed to channel, and otherwise forgets it. The list comes in the
// next round if soon is set, and otherwise when the room is due anyway.
func (p *Presence) updateWatcher(session *comet.Session, channel, room string, soon bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	a := p.audiences[room]
	if a == nil {
		a = &audience{room: room, channel: strings.Clone(channel), told: map[*comet.Session]struct{}{}, waiting: map[*comet.Session]struct{}{}}
		p.audiences[room] = a
	}
	p.watchers -= len(a.told) + len(a.waiting)
	delete(a.told, session)
	delete(a.waiting, session)
	if session.Subscribed(channel) {
		a.waiting[session] = struct{}{}
		if soon {
			p.scheduleNotification(a)
		}
	}
	n := len(a.told) + len(a.waiting)
	p.watchers += n
	if n == 0 {
		delete(p.audiences, room)
		delete(p.due, a)
	}
}

// noteChangeLocked notes for the watchers that a user has joined or left. The lock is held.
func (p *Presence) noteChangeLocked(room, user string, joined bool) {
	if a := p.audiences[room]; a != nil {
		a.untold.note(user, joined)
		p.scheduleNotification(a)
	}
}

func (p *Presence) scheduleNotification(a *audience) {
	p.due[a] = struct{}{}
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// notifyWatchers sends all messages to watchers, so that each gets them in order, until ctx ends.
func (p *Presence) notifyWatchers(ctx context.Context) {
	for receive(ctx, p.wake) {
		p.mu.Lock()
		due := p.due
		p.due = map[*audience]struct{}{}
		p.mu.Unlock()
		for a := range due {
			p.notifyAudience(a)
		}
		receive(ctx, time.After(notifyPause))
	}
}

// notifyAudience brings the watchers of a room up to date. The batch ends with the very state that the list shows.
func (p *Presence) notifyAudience(a *audience) {
	p.mu.Lock()
	count := len(p.rooms[a.room])
	few, wereFew := count <= maxNames, a.count <= maxNames
	var toList, toBatch []*comet.Session
	switch {
	case few && wereFew && len(a.untold) > 0:
		toBatch = slices.Collect(maps.Keys(a.told))
	case count != a.count:
		toList = slices.Collect(maps.Keys(a.told))
	}
	toList = slices.AppendSeq(toList, maps.Keys(a.waiting))
	list, untold := message{Count: count}, a.untold
	if few && len(toList) > 0 {
		list.Users = p.usersIn(a.room)
	}
	maps.Copy(a.told, a.waiting)
	a.waiting, a.count, a.untold = map[*comet.Session]struct{}{}, count, nil
	p.mu.Unlock()

	slices.Sort(list.Users)
	p.sendToWatchers(a, toList, list)
	if len(toBatch) == 0 {
		return
	}
	batch := message{Joined: []string{}, Left: []string{}, Count: count}
	for _, user := range slices.Sorted(maps.Keys(untold)) {
		if untold[user] {
			batch.Joined = append(batch.Joined, user)
		} else {
			batch.Left = append(batch.Left, user)
		}
	}
	p.sendToWatchers(a, toBatch, batch)
}

func (p *Presence) sendToWatchers(a *audience, to []*comet.Session, m message) {
	direct, err := comet.NewDirectMessage(a.channel, m)
	if err != nil {
		return // nobody can have subscribed to such a channel
	}
	for _, session := range to {
		if !session.Subscribed(a.channel) {
			continue
		}
		// Later batches would not fit what it knows. A list that is too large for it stays so until the room changes.
		err := direct.DeliverTo(session)
		if errors.Is(err, comet.ErrFull) {
			p.updateWatcher(session, a.channel, a.room, m.Joined != nil || !errors.Is(err, comet.ErrTooLarge))
		}
	}
}

// receive waits for a channel, and returns false if ctx ends first.
func receive[T any](ctx context.Context, c <-chan T) bool {
	select {
	case <-c:
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}
