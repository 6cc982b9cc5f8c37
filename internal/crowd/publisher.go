package crowd

import (
	"context"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/sleep"
)

// Room is a channel of a run. It has one publisher, so its messages have one order.
type Room struct {
	Index     int
	Channel   string
	Published atomic.Int64 // messages that its publisher has begun to send; the next one's number
}

// Has reports whether a message was published to this room.
func (r *Room) Has(m Mark) bool { return m.Room == r.Index && m.Seq < r.Published.Load() }

// Publisher sends messages for a session.
type Publisher struct {
	Link    Link // from [Link.ForSending]
	Session string
	Marks   *Marks
	Timeout time.Duration // for an answer
}

// Message is a message for a room. [PublishedAs] finds the room and the number in its reply.
type Message struct {
	To   *Room
	Seq  int64
	Sent time.Duration
}

// Publish sends one message to a room.
func (p Publisher) Publish(to *Room, seq int64, sent time.Duration) error {
	return p.PublishBatch([]Message{{to, seq, sent}})
}

// PublishBatch sends messages in one request.
func (p Publisher) PublishBatch(batch []Message) error {
	text := NewBuffer()
	defer ReleaseBuffer(text)
	b := append(*text, '[')
	for i, m := range batch {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(b, `{"channel":"`...)
		b = append(b, m.To.Channel...)
		b = append(b, `","clientId":"`...)
		b = append(b, p.Session...)
		b = strconv.AppendInt(append(b, `","id":"p`...), int64(m.To.Index), 10)
		b = strconv.AppendInt(append(b, 'x'), m.Seq, 10)
		b = p.Marks.Append(append(b, `","data":`...), Mark{Room: m.To.Index, Seq: m.Seq, Sent: m.Sent})
		b = append(b, '}')
	}
	*text = append(b, ']')
	return p.Send(*text)
}

// Send sends any request.
func (p Publisher) Send(request []byte) error {
	if !p.Link.Duplex() {
		p.Link.SetDeadline(time.Now().Add(p.Timeout))
	}
	return p.Link.Send(request)
}

// Replies waits for the answer to what was just sent. Over a duplex link there is none: the session gets the replies.
func (p Publisher) Replies() ([]bayeux.Message, error) {
	if p.Link.Duplex() {
		return nil, nil
	}
	text, err := p.Link.Receive()
	if err != nil {
		return nil, err
	}
	defer ReleaseBuffer(text)
	return parseReplies(*text)
}

// PublishedAs returns the room and the number of the message that a reply is for, if it was published to one of rooms.
func PublishedAs[R interface{ Has(Mark) bool }](reply *bayeux.Message, rooms []R) (room R, seq int64, ok bool) {
	numbers, found := strings.CutPrefix(reply.ID, "p")
	first, second, _ := strings.Cut(numbers, "x")
	i, err1 := strconv.Atoi(first)
	seq, err2 := strconv.ParseInt(second, 10, 64)
	if !found || err1 != nil || err2 != nil || i < 0 || i >= len(rooms) || seq < 0 {
		return room, 0, false
	}
	return rooms[i], seq, rooms[i].Has(Mark{Room: i, Seq: seq})
}

// Sleep waits, or returns the cause if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) error {
	if sleep.For(ctx, d) {
		return nil
	}
	return context.Cause(ctx)
}

// ExitUnconfirmed is the exit status of a command that has read all lines to publish, but got no confirmation for some.
const ExitUnconfirmed = 3
