package jetstream

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/nats-io/nats.go"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/store/gather"
	"github.com/halleycomet/halley/internal/store/pack"
)

// call is a part of one caller's list, which waits in the queue for one write.
type call struct {
	entries     []store.Entry
	subjects    []string // of the entries
	size        gather.Size
	isOversized bool        // NATS will probably refuse the only entry
	isTaken     atomic.Bool // by a write, or by the caller who has given up before that
	records     []*nats.Msg // what the write sends to a log without packs

	done      chan struct{} // closed when the following are set
	positions []uint64      // of the first entries; there is at least one unless err is set
	err       error         // of the next entry
}

func (c *call) Size() gather.Size { return c.size }

func (c *call) IsAbandoned() bool { return c.isTaken.Load() }

// newCall takes the first entry, and as many of the next as fit into a write. It stops before a bad one, which fails when it is the first.
func (s *Store) newCall(v *view, entries []store.Entry) (*call, error) {
	if takesLists := v.jumps.TakesPacks() || s.minBatch.Load() > 0; !takesLists {
		entries = entries[:1]
	}
	c := &call{done: make(chan struct{})}
	for i, e := range entries {
		subject, err := s.checkRecord(e.Record)
		if err != nil && i == 0 {
			return nil, fmt.Errorf("%w: %v", store.ErrRefused, err)
		} else if err != nil {
			break
		}
		bytes := pack.Size(subject[len(s.names.Log):], e.Record.Origin, e.Record.User, e.Record.Message)
		grown, isOversized := c.size.Plus(gather.Size{Messages: 1, Bytes: bytes}), bytes > v.maxPack
		if i > 0 && (isOversized || c.isOversized || !grown.Fits(s.queue.Limit)) {
			break
		}
		c.entries, c.subjects = entries[:i+1], append(c.subjects, subject)
		c.size, c.isOversized = grown, isOversized
	}
	// A single record needs less room than a pack or a batch, so NATS decides about that.
	if c.isOversized && v.jumps.TakesPacks() {
		return nil, fmt.Errorf("%w: the store takes no message of %d bytes", store.ErrRefused, c.size.Bytes)
	}
	return c, nil
}

// write is the queue's write. It leaves out the calls whose callers have given up.
func (s *Store) write(group []*call) (answer func()) {
	group = slices.DeleteFunc(group, func(c *call) bool { return c.isTaken.Swap(true) })
	if len(group) == 0 {
		return func() {}
	}
	err := s.sendGroup(group)
	return func() {
		for _, c := range group {
			if err != nil {
				c.positions, c.err = nil, err
			}
			close(c.done)
		}
	}
}

// sendGroup gives each call its result, unless it returns an error for all of them. No caller's context may end it.
func (s *Store) sendGroup(group []*call) error {
	conn, err := s.connection()
	if err != nil {
		return err
	}
	v := s.view.Load() // It is loaded after the connection, so it is not older than that.
	if v.jumps.TakesPacks() {
		s.sendPacks(conn, v, group)
	} else {
		s.sendRecords(conn, v, group)
	}
	if slices.ContainsFunc(group, func(c *call) bool { return c.err != nil }) {
		_, _ = s.askLeader(context.Background(), conn) // The next attempt may need another leader, or new limits.
	}
	highest := uint64(0)
	for _, c := range group {
		for _, position := range c.positions {
			highest = max(highest, position)
		}
	}
	if highest == 0 {
		return nil
	}
	return s.checkViewAt(context.Background(), conn, v, v.jumps.SequenceAt(highest))
}
