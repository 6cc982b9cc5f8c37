package journal

import (
	"slices"
	"strconv"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/resume"
)

// Cursors are those of one session. An entry that matches several of them is put into its mailbox once, and once more for
// each that has a serial. The zero value is empty.
type Cursors struct {
	byName map[string]*Cursor
	behind []*Cursor // in the order of their steps
	// removedUnconfirmed is set if a removed cursor has brought entries that are not confirmed. Others may have skipped
	// them, and those that are still queued may follow a lost answer.
	removedUnconfirmed bool
}

// Add adds a cursor, which is behind. If there is one of that name, it is left as it is and returned, unless the start
// has a higher serial.
func (cs *Cursors) Add(name string, replay bool, start Start) *Cursor {
	if c := cs.byName[name]; c != nil && start.Serial <= c.Serial {
		return c
	}
	cs.Remove(name)
	if cs.byName == nil {
		cs.byName = map[string]*Cursor{}
	}
	form := strconv.FormatUint(start.Serial, 36) + name
	c := &Cursor{Name: form[len(form)-len(name):], Replay: replay, Serial: start.Serial, Form: form, last: start.Earlier}
	c.moveTo(start.Mark)
	c.since = start.Since
	cs.byName[c.Name] = c
	cs.behind = append(cs.behind, c)
	return c
}

// Remove removes a cursor, if there is one.
func (cs *Cursors) Remove(name string) {
	if c := cs.byName[name]; c != nil {
		cs.setState(c, stalled)
		c.version++
		delete(cs.byName, name)
		cs.removedUnconfirmed = cs.removedUnconfirmed || c.queued > c.confirmed
	}
}

func (cs *Cursors) setState(c *Cursor, to state) {
	if c.state == behind && to != behind {
		i := slices.Index(cs.behind, c)
		cs.behind = slices.Delete(cs.behind, i, i+1)
	} else if c.state != behind && to == behind {
		cs.behind = append(cs.behind, c)
	}
	c.state = to
}

// Offer passes a new entry to put, with a live cursor that wants it. If put has no room, the cursors fall behind and get
// the entry with a page. The result is false if the entry matches no cursor.
func (cs *Cursors) Offer(e *Entry, put func(*Cursor) bool) (matched bool) {
	var room [4]*Cursor
	wanting, had, lowest := room[:0], false, e.Position
	for _, name := range e.names {
		switch c := cs.byName[name]; {
		case c == nil:
		case !c.skipsDuplicates():
			matched = true
			cs.offerCopy(e, c, put)
		default:
			matched, had = true, had || c.hasSent(e.Position)
			if c.state != live {
				lowest = min(lowest, c.position)
			} else if c.position < e.Position {
				wanting = append(wanting, c)
			}
		}
	}
	if len(wanting) > 0 && !had && wanting[0].from <= lowest { // see blockerOf
		had = put(wanting[0])
		if had {
			wanting[0].queued = e.Position
		}
	}
	for _, c := range wanting {
		c.position = e.Position
		if !had {
			c.position--
			cs.setState(c, behind)
		}
	}
	return matched
}

func (cs *Cursors) offerCopy(e *Entry, c *Cursor, put func(*Cursor) bool) {
	switch {
	case c.state != live || c.position >= e.Position:
	case put(c):
		c.position, c.queued = e.Position, e.Position
	default:
		c.position = e.Position - 1
		cs.setState(c, behind)
	}
}

// Lapse makes the live cursors fall behind, at the position up to which they were offered everything.
func (cs *Cursors) Lapse(delivered uint64) {
	for _, c := range cs.byName {
		if c.state == live {
			c.position = max(c.position, delivered)
			cs.setState(c, behind)
		}
	}
}

// Behind reports whether a cursor waits for a page.
func (cs *Cursors) Behind() bool { return len(cs.behind) > 0 }

// Step is what a cursor that is behind needs next: its gap to be told if Gap is set, a position for Since if that is set,
// or else the page after Position; but nothing if it Waits. A step is ended by Fill, QueueGap, Skip or Stall. These do nothing if the cursor has
// been removed or rewound meanwhile.
type Step struct {
	Start
	Cursor  *Cursor
	Waits   bool // for a cursor that is stalled
	version int
}

// Next begins a step. There must be a cursor that is behind, and no other step.
func (cs *Cursors) Next() Step {
	c := cs.behind[0]
	cs.behind = append(slices.Delete(cs.behind, 0, 1), c)
	first := c
	for other := cs.blockerOf(c); other != nil; other = cs.blockerOf(c) {
		c = other
		if c.state == stalled {
			return Step{Cursor: first, Waits: true, version: first.version}
		}
	}
	t := Step{Start: Start{Mark: resume.Mark{Position: c.position}, Since: c.since}, Cursor: c, version: c.version}
	if c.gapDue {
		t.Mark = c.gap
	}
	return t
}

// blockerOf returns a cursor that shares channels with c, and has yet to bring what lies before the beginning of c. Until
// it has, c must send nothing, or the client would get a channel's newer messages before its older ones.
func (cs *Cursors) blockerOf(c *Cursor) (lowest *Cursor) {
	if !c.skipsDuplicates() {
		return nil
	}
	below := c.from
	for _, o := range cs.byName {
		if o.skipsDuplicates() && o.state != live && o.position < below && (bayeux.Covers(o.Name, c.Name) || bayeux.Covers(c.Name, o.Name)) {
			lowest, below = o, o.position
		}
	}
	return lowest
}

func (t Step) isCurrent() bool { return t.version == t.Cursor.version }

// Outcome is what became of a message that was meant for the mailbox.
type Outcome uint8

// The outcomes.
const (
	Queued  Outcome = iota
	Skipped         // it is not for this session
	NoRoom
)

// Fill passes the indexes of a page's entries to put, and returns false if it runs out of room. The page follows the
// step's position, which for a step with Since the caller has set. The cursor becomes live if it has reached head, which
// must have been read under the lock that guards the cursors.
func (cs *Cursors) Fill(t Step, page Page, head uint64, put func(i int) Outcome) (complete bool) {
	c := t.Cursor
	if !t.isCurrent() {
		return true
	}
	if !c.since.IsZero() {
		c.moveTo(t.Mark)
		if cs.blockerOf(c) != nil {
			return true
		}
	}
	for i, e := range page.Entries {
		if !c.skipsDuplicates() || !cs.alreadySent(e) {
			switch put(i) {
			case NoRoom:
				return false
			case Queued:
				c.queued = e.Position
			case Skipped:
			}
		}
		c.position = e.Position
	}
	c.position = page.Through
	if c.position >= head {
		cs.setState(c, live)
	}
	return true
}

func (cs *Cursors) alreadySent(e *Entry) bool {
	return len(cs.byName) > 1 && slices.ContainsFunc(e.names, func(name string) bool {
		c := cs.byName[name]
		return c != nil && c.skipsDuplicates() && c.hasSent(e.Position)
	})
}

// QueueGap calls put to queue the step's gap, and returns false if there is no room.
func (cs *Cursors) QueueGap(t Step, put func() bool) bool {
	if c := t.Cursor; t.isCurrent() && c.gapDue {
		if !put() {
			return false
		}
		c.gapDue, c.queued = false, t.Position
	}
	return true
}

// Skip makes the cursor go on from another position, after a gap. It reports whether it did.
func (cs *Cursors) Skip(t Step, to uint64, why resume.Reason) bool {
	c := t.Cursor
	if !t.isCurrent() {
		return false
	}
	c.moveTo(resume.Mark{Position: to, Gap: why, After: c.position})
	c.queued, c.answered = 0, 0
	return true
}

// Stall gives the cursor no more steps until Retry.
func (cs *Cursors) Stall(t Step) {
	if t.isCurrent() && t.Cursor.state == behind {
		cs.setState(t.Cursor, stalled)
	}
}

// Retry gives the stalled cursors their steps again.
func (cs *Cursors) Retry() {
	for _, c := range cs.byName {
		if c.state == stalled {
			cs.setState(c, behind)
		}
	}
}

// Marks returns the positions for a connect reply that follows all that has been queued.
func (cs *Cursors) Marks(delivered uint64) (marks resume.Marks) {
	for _, c := range cs.byName {
		if c.state == live {
			c.position = max(c.position, delivered)
		}
		if begun := c.state == live || c.Advanced(); begun && !c.Replay && !c.gapDue && c.position > c.named {
			marks.Add(c.Name, resume.Mark{Position: c.position, Serial: c.Serial})
		}
	}
	return marks
}

// Answered notes that a connect's answer takes or follows what has been queued.
func (cs *Cursors) Answered() {
	for _, c := range cs.byName {
		c.answered = c.queued
	}
}

// Confirm takes the marks of a connect, and reports whether the last HTTP answer has reached the client.
func (cs *Cursors) Confirm(marks bayeux.RawJSON) (arrived bool) {
	arrived = !cs.removedUnconfirmed
	marks.Members(func(name string, mark bayeux.RawJSON) {
		if c := cs.byName[name]; c != nil && c.since.IsZero() {
			c.confirm(resume.ParseMark(mark))
		}
	})
	for _, c := range cs.byName {
		if !c.Replay && c.hasUnconfirmed() {
			arrived = false
			c.unnamed++
		}
	}
	return arrived
}

// lostAnswers is how many answers in a row a client may lose.
const lostAnswers = 8

// Abandoned reports whether the client keeps getting messages for a cursor that it does not name. Its unsubscribe may
// have been lost. A connect may have room for only one name, so each cursor may have to wait for all the others.
func (cs *Cursors) Abandoned() bool {
	for _, c := range cs.byName {
		if c.unnamed > lostAnswers+len(cs.byName) {
			return true
		}
	}
	return false
}

// ReplayArrived notes that the last answer has reached a client with Salesforce's extension, which names no positions.
func (cs *Cursors) ReplayArrived() {
	for _, c := range cs.byName {
		if c.Replay {
			c.confirmed = max(c.confirmed, c.answered)
		}
	}
}

// ReplayUnconfirmed reports whether messages with Salesforce's extension are not known to have arrived: among those that
// the last answer has taken, and among all.
func (cs *Cursors) ReplayUnconfirmed() (answered, queued bool) {
	for _, c := range cs.byName {
		if c.Replay {
			answered, queued = answered || c.answered > c.confirmed, queued || c.queued > c.confirmed
		}
	}
	return answered, queued
}

// Rewind takes the cursors of our extension back to what the client has confirmed. The caller removes their messages
// from the mailbox.
func (cs *Cursors) Rewind() {
	cs.removedUnconfirmed = false
	for _, c := range cs.byName {
		if !c.Replay {
			c.rewind()
			cs.setState(c, behind)
		}
	}
}

// SavedCursors are the cursors of a session on its way to another comet that reads the same log.
type SavedCursors struct {
	All                []SavedCursor
	RemovedUnconfirmed bool
}

// SavedCursor has the fields of a [Cursor] that outlast a step.
type SavedCursor struct {
	Name           string
	Replay         bool
	Serial         uint64
	Excused        uint64
	Last           Last
	Since          time.Time
	From, Position uint64

	Gap    resume.Mark
	GapDue bool

	Queued, Answered, Named, Confirmed uint64
	Unnamed                            int
}

// Save returns the cursors as they are when the live ones have been offered all entries up to delivered.
func (cs *Cursors) Save(delivered uint64) SavedCursors {
	saved := SavedCursors{RemovedUnconfirmed: cs.removedUnconfirmed}
	for _, c := range cs.byName {
		position := c.position
		if c.state == live {
			position = max(position, delivered)
		}
		saved.All = append(saved.All, SavedCursor{
			Name: c.Name, Replay: c.Replay, Serial: c.Serial, Excused: c.Excused, Last: c.last, Since: c.since,
			From: c.from, Position: position, Gap: c.gap, GapDue: c.gapDue,
			Queued: c.queued, Answered: c.answered, Named: c.named, Confirmed: c.confirmed, Unnamed: c.unnamed,
		})
	}
	return saved
}

// Restore adds the saved cursors. They are behind, and so fetch what has come since.
func (cs *Cursors) Restore(saved SavedCursors) {
	cs.removedUnconfirmed = saved.RemovedUnconfirmed
	for _, s := range saved.All {
		c := cs.Add(s.Name, s.Replay, Start{Mark: resume.Mark{Serial: s.Serial}})
		*c = Cursor{
			Name: c.Name, Form: c.Form, Replay: s.Replay, Serial: s.Serial, Excused: s.Excused, last: s.Last, since: s.Since,
			from: s.From, position: s.Position, state: behind, gap: s.Gap, gapDue: s.GapDue,
			queued: s.Queued, answered: s.Answered, named: s.Named, confirmed: s.Confirmed, unnamed: s.Unnamed,
		}
	}
}
