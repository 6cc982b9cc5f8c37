package crowd

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"github.com/halleycomet/halley/bayeux"
)

// Imitation selects a variant of `connect`, Halley's browser client, whose requests a session sends. It is meant for
// benchmarks, on plain channels. A handshake fails if the server does not grant the variant's acknowledgements, so that a
// benchmark cannot measure another protocol unnoticed.
type Imitation uint8

const (
	// NoImitation sends the requests of CometD's client.
	NoImitation Imitation = iota
	// ConnectByCount has its messages pushed, and acknowledges them by count.
	ConnectByCount
	// ConnectByBatch uses the ack extension, as `connect` does at servers that do not push.
	ConnectByBatch
)

// ConnectHold is the longest time for which `connect` lets a server hold a /meta/connect.
const ConnectHold = 10 * time.Second

var errNotGranted = errors.New("the server does not grant the acknowledgements that the client has asked for")

// imitateRequest returns a handshake, a subscribe or a connect as `connect` writes it, given all but its id and ext.
func (s *Session) imitateRequest(channel, fields string, args ...any) []byte {
	s.lastID++
	b := fmt.Appendf(make([]byte, 0, 192), `[{"id":"%d","channel":"%s",`, s.lastID, channel)
	b = append(fmt.Appendf(b, fields, args...), `,"ext":`...)
	isCounting := s.imitation == ConnectByCount
	switch {
	case channel == bayeux.MetaHandshake && isCounting:
		b = append(b, `{"ack":true,"halley.session":{"push":true}}`...)
	case channel == bayeux.MetaHandshake:
		b = append(b, `{"ack":true,"halley.session":{}}`...)
	case channel == bayeux.MetaSubscribe:
		b = append(b, `{"halley.resume":{},"halley.serial":1}`...)
	case !isCounting:
		b = fmt.Appendf(b, `{"ack":%d}`, s.ext.batch)
	case s.Link.Duplex():
		b = fmt.Appendf(b, `{"halley.received":%d}`, s.received)
	default:
		b = fmt.Appendf(b, `{"halley.received":%d,"ack":true}`, s.received)
	}
	return append(b, "}]"...)
}

// beginImitation takes the successful reply to a handshake.
func (s *Session) beginImitation(reply *bayeux.Message) error {
	s.received = 0
	isPushed := reply.ExtField("halley.session").Field("push") == "true"
	lacksPush := s.imitation == ConnectByCount && !isPushed
	lacksBatches := s.imitation == ConnectByBatch && !s.ext.ack
	if lacksPush || lacksBatches {
		return errNotGranted
	}
	return nil
}

// CountPushed returns how many messages of a frame count for an acknowledgement: those that are not replies. It does
// not parse the frame, so no message's data may have a field whose name ends in nnel or ful.
//
// The searches begin with rare letters, which makes them several times faster than with a quote. That matters to
// benchmarks: slower subscribers hold back a closed loop's publisher, and the server then writes smaller batches.
func CountPushed(frame []byte) int64 {
	return int64(bytes.Count(frame, []byte(`nnel":`)) - bytes.Count(frame, []byte(`ful":`)))
}
