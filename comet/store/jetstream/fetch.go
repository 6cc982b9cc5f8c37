package jetstream

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	"github.com/nats-io/nats.go"
	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/store/readwire"
)

const (
	// batchRecords and batchBytes limit a batch.
	batchRecords = 1024
	batchBytes   = 4 << 20
)

// batch is the answer to a direct get, or to a [readwire.Request].
type batch struct {
	records []store.Record
	keys    []string // the header Nats-Msg-Id of each record
	status  string
	through uint64 // 0 after a direct get
}

// fetchBatch sends a request for records. It returns the whole answer, or an error.
func (s *Store) fetchBatch(ctx context.Context, conn *nats.Conn, subject string, request any) (batch, error) {
	body, err := json.Marshal(request)
	if err != nil {
		return batch{}, err
	}
	inbox, err := conn.SubscribeSync(conn.NewInbox())
	if err != nil {
		return batch{}, err
	}
	defer unsubscribeOnDone(ctx, inbox)()
	if err := conn.PublishRequest(subject, inbox.Subject, body); err != nil {
		return batch{}, err
	}
	var b batch
	for previous := uint64(0); len(b.records) <= batchRecords; {
		m, err := inbox.NextMsg(answerTimeout)
		if err != nil {
			return batch{}, err
		}
		b.status = m.Header.Get("Status")
		// Messages between nodes can be lost, so each part of an answer names the one before it.
		switch {
		case b.status == "404" && previous == 0:
			return b, nil
		case b.status != "" && m.Header.Get(js.LastSequenceHeader) == "", b.status == readwire.StatusFailed:
			return batch{}, fmt.Errorf("reading the log: %.3s %.200q", b.status, m.Header.Get("Description"))
		case m.Header.Get(js.LastSequenceHeader) != strconv.FormatUint(previous, 10):
			return batch{}, errors.New("reading the log: a part of the response is missing")
		case b.status != "":
			b.through, _ = strconv.ParseUint(m.Header.Get(readwire.ThroughHeader), 10, 64)
			return b, nil
		}
		r, err := s.decodeRecord(m)
		if err != nil {
			return batch{}, err
		}
		b.records, previous = append(b.records, r), r.Position
		b.keys = append(b.keys, m.Header.Get(js.MsgIDHeader))
	}
	return batch{}, errors.New("reading the log: more records than were asked for")
}

// unsubscribeOnDone ends a subscription with ctx, or when the result is called.
func unsubscribeOnDone(ctx context.Context, sub *nats.Subscription) (end func()) {
	unsubscribe := func() { _ = sub.Unsubscribe() } // fails only if it has ended already
	stop := context.AfterFunc(ctx, unsubscribe)
	return func() { stop(); unsubscribe() }
}
