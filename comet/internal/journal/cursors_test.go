package journal

import (
	"slices"
	"testing"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/resume"
	"github.com/halleycomet/halley/comet/store"
)

// subscriber has cursors, and records the positions that they queue.
type subscriber struct {
	Cursors
	log    []*Entry
	queued []uint64
}

// publish adds an entry to the log, whose positions begin at 1, and offers it.
func (s *subscriber) publish(channel string) {
	e := newEntry(store.Record{Position: uint64(len(s.log)) + 1, Channel: channel})
	s.log = append(s.log, e)
	s.Offer(e, func(*Cursor) bool {
		s.queued = append(s.queued, e.Position)
		return true
	})
}

func (s *subscriber) subscribe(name string, after uint64) {
	s.Add(name, false, Start{Mark: resume.Mark{Position: after}})
}

// catchUp gives the cursors their pages until all are live.
func (s *subscriber) catchUp() {
	head := uint64(len(s.log))
	for s.Behind() {
		step := s.Next()
		page := Page{Through: head}
		for _, e := range s.log[step.Position:] {
			if bayeux.Covers(step.Cursor.Name, e.Channel) {
				page.Entries = append(page.Entries, e)
			}
		}
		s.Fill(step, page, head, func(i int) Outcome {
			s.queued = append(s.queued, page.Entries[i].Position)
			return Queued
		})
	}
}

func TestLiveCursorDoesNotOvertakeAnOlderOneForItsChannel(t *testing.T) {
	t.Parallel()
	var s subscriber
	s.publish("/a/x")
	s.publish("/a/x")
	s.subscribe("/a/x", 2)
	s.catchUp()

	s.subscribe("/a/*", 0)
	s.publish("/a/x")
	s.catchUp()

	if want := []uint64{1, 2, 3}; !slices.Equal(s.queued, want) {
		t.Errorf("got the positions %v, want %v", s.queued, want)
	}
}

// Of two cursors for a channel, only one brings an entry. The other must make up for it if that one is gone.
func TestLostEntryOfARemovedCursorComesThroughAnother(t *testing.T) {
	t.Parallel()
	var s subscriber
	s.publish("/a/x")
	s.subscribe("/a/x", 0)
	s.subscribe("/a/*", 0)
	s.catchUp()
	s.Answered()
	s.queued = nil // the answer is lost

	s.Remove("/a/x")
	if arrived := s.Confirm(""); arrived {
		t.Fatal("the answer counts as arrived, want it to count as lost")
	}
	s.Rewind()
	s.catchUp()

	if want := []uint64{1}; !slices.Equal(s.queued, want) {
		t.Errorf("after the rewind: got the positions %v, want %v", s.queued, want)
	}
}
