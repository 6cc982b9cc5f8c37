package journal

import (
	"time"

	"github.com/halleycomet/halley/bayeux/resume"
)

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
