package natslog

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"
	js "github.com/nats-io/nats.go/jetstream"
)

// BatchRecords and BatchBytes limit what a comet reads at once.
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

// GetDirect asks any replica for records, and waits so long for each. The result may skip holes, and lack the newest records.
func (l Layout) GetDirect(ctx context.Context, conn *nats.Conn, g Get, wait time.Duration) ([]Message, error) {
	r, err := fetch(ctx, conn, l.DirectGetSubject(), g, wait)
	return r.messages, err
}

// maxEncoded is more than a node sends: what it reads at once, and one further record.
const maxEncoded = MaxRecordPart

var errIncomplete = errors.New("reading the log: a part of the response is missing")

// response is that to a direct get, or to a [ReadRequest].
type response struct {
	messages []Message
	encoded  []byte
	status   string
	through  uint64 // 0 after a direct get
}

// fetch sends a request for records, and waits so long for each part of the response. It returns the whole response, or an error.
func fetch(ctx context.Context, conn *nats.Conn, subject string, request any, wait time.Duration) (response, error) {
	body, err := json.Marshal(request)
	if err != nil {
		return response{}, err
	}
	inbox, err := conn.SubscribeSync(conn.NewInbox())
	if err != nil {
		return response{}, err
	}
	defer UnsubscribeOnDone(ctx, inbox)()
	if err := conn.PublishRequest(subject, inbox.Subject, body); err != nil {
		return response{}, err
	}
	var r response
	for r.status == "" {
		m, err := inbox.NextMsg(wait)
		if err == nil {
			err = r.add(m)
		}
		if err != nil {
			return response{}, err
		}
	}
	return r, nil
}

// add takes the next part of a response. Messages between nodes can be lost, so each part says what has come before it.
func (r *response) add(m *nats.Msg) error {
	previous := uint64(0)
	if n := len(r.messages); n > 0 {
		previous = r.messages[n-1].Sequence
	}
	r.status = m.Header.Get("Status")
	r.through, _ = strconv.ParseUint(m.Header.Get(ThroughHeader), 10, 64)
	offset, namedPrevious := m.Header.Get(OffsetHeader), m.Header.Get(js.LastSequenceHeader)
	isEncoded := offset != "" && namedPrevious == "" // NATS passes on whatever fields a record has
	isRefusal := r.status != "" && !isEncoded && namedPrevious == ""
	switch {
	case r.status == "404" && previous == 0:
		return nil
	case isRefusal || r.status == StatusFailed:
		return fmt.Errorf("reading the log: %.3s %.200q", r.status, m.Header.Get("Description"))
	case len(r.messages) > BufferedRecords || len(r.encoded) > maxEncoded:
		return errors.New("reading the log: more records than were asked for")
	case isEncoded && offset == strconv.Itoa(len(r.encoded)):
		r.encoded = append(r.encoded, m.Data...)
		return nil
	case namedPrevious != strconv.FormatUint(previous, 10):
		return errIncomplete
	case r.status != "":
		return nil
	}
	record, err := ParseMessage(m)
	r.messages = append(r.messages, record)
	return err
}

// decode turns the encoded records, which follow a sequence number, into messages.
func (r *response) decode(after uint64) error {
	if len(r.encoded) == 0 {
		return nil
	}
	records := RecordDecoder{In: bytes.NewReader(r.encoded)}
	return records.Records(after, r.through, func(record Record) error {
		r.messages = append(r.messages, messageOf(record))
		return nil
	})
}

// UnsubscribeOnDone ends a subscription with ctx, or when the result is called.
func UnsubscribeOnDone(ctx context.Context, sub *nats.Subscription) (end func()) {
	unsubscribe := func() { _ = sub.Unsubscribe() } // fails only if it has ended already
	stop := context.AfterFunc(ctx, unsubscribe)
	return func() { stop(); unsubscribe() }
}
