package natslog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"
	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/store/readwire"
)

// BatchRecords and BatchBytes limit a [Batch].
const (
	BatchRecords = 1024
	BatchBytes   = 4 << 20
)

// Get asks NATS for the records from a sequence number or time on.
type Get struct {
	From     uint64     `json:"seq,omitempty"`
	Since    *time.Time `json:"start_time,omitempty"`
	Filter   string     `json:"next_by_subj,omitempty"`
	Batch    int        `json:"batch,omitempty"`
	MaxBytes int        `json:"max_bytes,omitempty"`
}

// DirectGetSubject is where any replica takes a [Get].
func (l Layout) DirectGetSubject() string { return js.DefaultAPIPrefix + "DIRECT.GET." + l.Stream }

// FindRecord asks the leader for the sequence number of a record. It is 0 if there is none.
func (l Layout) FindRecord(ctx context.Context, conn *nats.Conn, g Get) (uint64, error) {
	var found struct{ Message struct{ Seq uint64 } }
	err := Call(ctx, conn, "MSG.GET", l.Stream, g, &found)
	if HasCode(err, js.JSErrCodeMessageNotFound) {
		return 0, nil
	}
	return found.Message.Seq, err
}

// Message is a record as NATS has sent it.
type Message struct {
	Sequence uint64
	Time     time.Time
	Subject  string
	Header   nats.Header
	Data     []byte
}

// ParseMessage reads a record that was republished, or is part of a [Batch].
func ParseMessage(m *nats.Msg) (Message, error) {
	sequence, badSequence := strconv.ParseUint(m.Header.Get(js.SequenceHeader), 10, 64)
	at, badTime := time.Parse(time.RFC3339Nano, m.Header.Get(js.TimeStampHeaer))
	if err := errors.Join(badSequence, badTime); err != nil {
		return Message{}, fmt.Errorf("a message of the stream: %w", err)
	}
	return Message{sequence, at, m.Header.Get(js.SubjectHeader), m.Header, m.Data}, nil
}

// Batch is the answer to a direct get, or to a [readwire.Request].
type Batch struct {
	Messages []Message
	Status   string
	Through  uint64 // 0 after a direct get
}

// Fetch sends a request for records, and waits so long for each part of the answer. It returns the whole answer, or an error.
func Fetch(ctx context.Context, conn *nats.Conn, subject string, request any, wait time.Duration) (Batch, error) {
	body, err := json.Marshal(request)
	if err != nil {
		return Batch{}, err
	}
	inbox, err := conn.SubscribeSync(conn.NewInbox())
	if err != nil {
		return Batch{}, err
	}
	defer UnsubscribeOnDone(ctx, inbox)()
	if err := conn.PublishRequest(subject, inbox.Subject, body); err != nil {
		return Batch{}, err
	}
	var b Batch
	for previous := uint64(0); len(b.Messages) <= BatchRecords; {
		m, err := inbox.NextMsg(wait)
		if err != nil {
			return Batch{}, err
		}
		b.Status = m.Header.Get("Status")
		// Messages between nodes can be lost, so each part of an answer names the one before it.
		switch {
		case b.Status == "404" && previous == 0:
			return b, nil
		case b.Status != "" && m.Header.Get(js.LastSequenceHeader) == "", b.Status == readwire.StatusFailed:
			return Batch{}, fmt.Errorf("reading the log: %.3s %.200q", b.Status, m.Header.Get("Description"))
		case m.Header.Get(js.LastSequenceHeader) != strconv.FormatUint(previous, 10):
			return Batch{}, errors.New("reading the log: a part of the response is missing")
		case b.Status != "":
			b.Through, _ = strconv.ParseUint(m.Header.Get(readwire.ThroughHeader), 10, 64)
			return b, nil
		}
		r, err := ParseMessage(m)
		if err != nil {
			return Batch{}, err
		}
		b.Messages, previous = append(b.Messages, r), r.Sequence
	}
	return Batch{}, errors.New("reading the log: more records than were asked for")
}

// UnsubscribeOnDone ends a subscription with ctx, or when the result is called.
func UnsubscribeOnDone(ctx context.Context, sub *nats.Subscription) (end func()) {
	unsubscribe := func() { _ = sub.Unsubscribe() } // fails only if it has ended already
	stop := context.AfterFunc(ctx, unsubscribe)
	return func() { stop(); unsubscribe() }
}
