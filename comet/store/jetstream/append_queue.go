package jetstream

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/store/gather"
	"github.com/halleycomet/halley/internal/store/natslog"
	"github.com/halleycomet/halley/internal/store/pack"
)

// call is a part of one caller's list, which waits in the queue for one write.
type call struct {
	entries     []store.Entry
	subjects    []string // of the entries
	size        gather.Size
	isOversized bool        // NATS will probably refuse the only entry
	deadline    time.Time   // when the caller gives up; zero if it has none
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

// sendPacks sends a group to the store's leader, as one request. The leader packs the messages, and checks their keys.
func (s *Store) sendPacks(conn *nats.Conn, v *view, group []*call) {
	var size gather.Size
	for _, c := range group {
		size = size.Plus(c.size)
	}
	request := fmt.Appendf(make([]byte, 0, size.Bytes+128), "%s %s ", s.names.Stream, v.log)
	for _, c := range group {
		for i, e := range c.entries {
			request = pack.Append(request, pack.KeyOf(e.Key), c.subjects[i][len(s.names.Log):], e.Record.Origin, e.Record.User, e.Record.Message)
		}
	}
	places, err := requestPlaces(conn, v.leader, request, size.Messages)
	for _, c := range group {
		if c.err = err; err != nil {
			continue
		}
		c.positions = make([]uint64, len(c.entries))
		for i := range c.positions {
			c.positions[i] = v.jumps.PositionAt(pack.Place(binary.LittleEndian.Uint64(places)))
			places = places[8:]
		}
	}
}

func requestPlaces(conn *nats.Conn, leader string, request []byte, count int) (places []byte, err error) {
	response, err := conn.Request(natslog.AppendSubject(leader), request, answerTimeout)
	if err != nil {
		return nil, err
	}
	places, isAppended := bytes.CutPrefix(response.Data, []byte(natslog.Appended))
	if !isAppended || len(places) != 8*count {
		return nil, fmt.Errorf("the store has not confirmed the append: %.200q", response.Data)
	}
	return places, nil
}
