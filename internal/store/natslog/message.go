package natslog

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	js "github.com/nats-io/nats.go/jetstream"
)

// Message is a record as the store has sent it.
type Message struct {
	Sequence uint64
	Time     time.Time
	Subject  string
	Data     []byte

	// The header stays in the form in which it has come, because most readers need little of it.
	fields nats.Header
	stored string
}

// ParseMessage reads a record that NATS has republished, or has sent for a direct get.
func ParseMessage(m *nats.Msg) (Message, error) {
	sequence, badSequence := strconv.ParseUint(m.Header.Get(js.SequenceHeader), 10, 64)
	at, badTime := time.Parse(time.RFC3339Nano, m.Header.Get(js.TimeStampHeaer))
	if err := errors.Join(badSequence, badTime); err != nil {
		return Message{}, fmt.Errorf("a message of the stream: %w", err)
	}
	return Message{Sequence: sequence, Time: at, Subject: m.Header.Get(js.SubjectHeader), Data: m.Data, fields: m.Header}, nil
}

// messageOf copies a record that a node has encoded.
func messageOf(r Record) Message {
	return Message{Sequence: r.Sequence, Time: time.Unix(0, r.Time).UTC(), Subject: string(r.Subject), Data: bytes.Clone(r.Message), stored: string(r.Header)}
}

// Field returns the first value of a field in the header, or nothing.
func (m Message) Field(name string) string {
	for line := range strings.Lines(m.stored) {
		if key, value, _ := strings.Cut(line, ":"); key == name {
			return strings.TrimSpace(value)
		}
	}
	return m.fields.Get(name)
}

// AppendHeader appends the header as it is stored, without the fields that NATS adds when it sends a record.
func (m Message) AppendHeader(header []byte) []byte {
	if m.fields == nil {
		return append(header, m.stored...)
	}
	header = append(header, "NATS/1.0\r\n"...)
	for _, key := range slices.Sorted(maps.Keys(m.fields)) {
		if key == js.MsgIDHeader || !strings.HasPrefix(key, "Nats-") {
			for _, value := range m.fields[key] {
				header = fmt.Appendf(header, "%s: %s\r\n", key, value)
			}
		}
	}
	return append(header, "\r\n"...)
}
