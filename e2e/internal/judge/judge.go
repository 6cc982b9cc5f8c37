// Package judge compares what publishers were told and what callbacks got with the log of the durable channels. It knows
// nothing of clients or faults, and trusts no position that a client reports.
package judge

import (
	"fmt"
	"slices"
	"time"

	"github.com/halleycomet/halley/bayeux"
)

// Record is a message in the log.
type Record struct {
	Position uint64
	Channel  string
	ID       string
}

// Publish is what a publisher knows of a message.
type Publish struct {
	Began       time.Time
	Confirmed   bool
	Position    uint64 // 0 if the confirmation had none
	ConfirmedAt time.Time
	// Erased is set if the operator has erased the message. A callback may have got it before.
	Erased bool
}

// Restore is the restore of a backup. It may undo what was not confirmed when the backup began, and owes each subscription a gap.
type Restore struct {
	BackupBegan, Began, Ended time.Time
	// LastPosition is that of the backup's last record, and NextPosition is a lower bound for those after the restore.
	LastPosition, NextPosition uint64
}

// Subscription is owed the messages of a channel or pattern after a position.
type Subscription struct {
	Name  string
	After uint64
	// Gap is the reason of the one gap that has a cause, and so has to be told. Empty: none has.
	Gap string
}

// Event is a message that a callback got, or a gap that it was told of.
type Event struct {
	At      time.Time // not before it happened
	Channel string    // of a gap: the subscription
	ID      string
	Gap     string
}

// Callback is a function of an application. It is owed each message once, however many of its subscriptions match.
type Callback struct {
	Name          string
	Subscriptions []Subscription
	Events        []Event
}

// Kind is a way to break the promise.
type Kind string

// The kinds of findings: first those of the log, then those of a callback.
const (
	Lost        Kind = "confirmed, but not kept"
	Moved       Kind = "kept at another position than confirmed"
	KeptTwice   Kind = "kept twice"
	NotErased   Kind = "kept, although erased"
	Unpublished Kind = "kept, but never published"

	Missed      Kind = "missed"
	Doubled     Kind = "got twice"
	OutOfOrder  Kind = "got out of order"
	NotOwed     Kind = "got, but not owed"
	NeedlessGap Kind = "gap without a cause"
	UntoldGap   Kind = "gap not told"
)

// Finding has all cases of one kind at one callback, or in the log.
type Finding struct {
	Where string
	Kind  Kind
	Cases []string // ids of messages, or reasons of gaps
}

func (f Finding) String() string {
	return fmt.Sprintf("%s: %s: %d, beginning with %v", f.Where, f.Kind, len(f.Cases), f.Cases[:min(8, len(f.Cases))])
}

// Run is the evidence.
type Run struct {
	Log       []Record           // in its order
	Publishes map[string]Publish // by id
	Callbacks []Callback
	Restore   *Restore // nil if there was none
}

// Check returns nothing if the promise was kept.
func Check(r Run) []Finding {
	c := checker{Run: r, kept: map[string]Record{}}
	c.checkLog()
	for _, callback := range r.Callbacks {
		c.checkMessages(callback)
		c.checkGaps(callback)
	}
	return c.findings
}

type checker struct {
	Run
	kept     map[string]Record // the first with each id
	findings []Finding
}

func (c *checker) report(where string, kind Kind, what string) {
	i := slices.IndexFunc(c.findings, func(f Finding) bool { return f.Where == where && f.Kind == kind })
	if i < 0 {
		i, c.findings = len(c.findings), append(c.findings, Finding{Where: where, Kind: kind})
	}
	c.findings[i].Cases = append(c.findings[i].Cases, what)
}

// mayBeUndone reports whether the restore may have removed a message. If its publisher has repeated it, it is there anew.
func (c *checker) mayBeUndone(id string) bool {
	p, published := c.Publishes[id]
	if c.Restore == nil || !published || p.Began.After(c.Restore.Ended) {
		return false
	}
	r, isKept := c.kept[id]
	isInBackup := isKept && r.Position <= c.Restore.LastPosition
	belongsInBackup := p.Confirmed && p.ConfirmedAt.Before(c.Restore.BackupBegan)
	return !isInBackup && !belongsInBackup
}

// isConfirmationVoid reports whether a message was confirmed by the log that the restore has replaced, as far as that is known.
func (c *checker) isConfirmationVoid(id string) bool {
	return c.mayBeUndone(id) && c.Publishes[id].Position < c.Restore.NextPosition
}

func (c *checker) checkLog() {
	const where = "the log"
	for _, r := range c.Log {
		if _, twice := c.kept[r.ID]; twice {
			c.report(where, KeptTwice, r.ID)
			continue
		}
		c.kept[r.ID] = r
		switch p, published := c.Publishes[r.ID]; {
		case !published:
			c.report(where, Unpublished, r.ID)
		case p.Erased:
			c.report(where, NotErased, r.ID)
		case p.Position != 0 && p.Position != r.Position && !c.isConfirmationVoid(r.ID):
			c.report(where, Moved, r.ID)
		}
	}
	for id, p := range c.Publishes {
		if _, kept := c.kept[id]; p.Confirmed && !p.Erased && !kept && !c.isConfirmationVoid(id) {
			c.report(where, Lost, id)
		}
	}
}

func (c *checker) checkMessages(callback Callback) {
	got, excused := map[string]bool{}, map[string]bool{}
	reached := map[string]uint64{} // by channel
	for _, e := range callback.Events {
		if e.Gap != "" {
			// An application loads its state at a gap. That makes up neither for what is published later, nor for a hole
			// that it has passed without knowing.
			for _, r := range c.Log {
				if bayeux.Covers(e.Channel, r.Channel) && r.Position > reached[r.Channel] && c.Publishes[r.ID].Began.Before(e.At) {
					excused[r.ID] = true
				}
			}
			continue
		}
		switch r := c.kept[e.ID]; {
		case c.mayBeUndone(e.ID), c.Publishes[e.ID].Erased:
		case r.Channel != e.Channel || !callback.isOwed(r):
			c.report(callback.Name, NotOwed, e.ID)
		case got[e.ID]:
			c.report(callback.Name, Doubled, e.ID)
		case r.Position < reached[r.Channel]:
			c.report(callback.Name, OutOfOrder, e.ID)
		default:
			reached[r.Channel] = r.Position
		}
		got[e.ID] = true
	}
	for _, r := range c.Log {
		if callback.isOwed(r) && !got[r.ID] && !excused[r.ID] {
			c.report(callback.Name, Missed, r.ID)
		}
	}
}

func (c *checker) checkGaps(callback Callback) {
	due := map[string]string{}
	for _, s := range callback.Subscriptions {
		due[s.Name] = s.Gap
	}
	toldOfRestore := map[string]bool{}
	for _, e := range callback.Events {
		switch {
		case e.Gap == "":
		case e.Gap == due[e.Channel]:
			delete(due, e.Channel)
		case c.Restore != nil && e.At.After(c.Restore.Began):
			toldOfRestore[e.Channel] = true
		default:
			c.report(callback.Name, NeedlessGap, e.Gap)
		}
	}
	for _, s := range callback.Subscriptions {
		if c.Restore != nil && s.Gap == "" && !toldOfRestore[s.Name] {
			c.report(callback.Name, UntoldGap, "the restore, on "+s.Name)
		}
	}
	for _, reason := range due {
		if reason != "" {
			c.report(callback.Name, UntoldGap, reason)
		}
	}
}

func (c Callback) isOwed(r Record) bool {
	return slices.ContainsFunc(c.Subscriptions, func(s Subscription) bool {
		return r.Position > s.After && bayeux.Covers(s.Name, r.Channel)
	})
}
