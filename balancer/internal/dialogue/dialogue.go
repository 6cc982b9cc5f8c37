// Package dialogue follows what a client and its comet say to each other over a WebSocket, while the bytes pass
// untouched. It knows which messages of the client have no reply yet, so that the balancer can reply to them
// when the comet is lost, and the client can go on with another comet on the same socket.
package dialogue

import (
	"bytes"
	"time"

	"github.com/halleycomet/halley/balancer/internal/scanner"
	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/chunk"
	"github.com/halleycomet/halley/internal/wsframe"
)

const (
	// maxMessage is the longest message that is read, in bytes, compressed or not.
	maxMessage = 64 << 10
	// maxReply is the longest message of a comet that is searched for replies.
	maxReply = 16 << 10
	// replyTimeout is how long a client waits for a reply.
	replyTimeout = 10 * time.Second
)

// Dialogue belongs to one goroutine at a time. It is small, because each tunnel has one.
type Dialogue struct {
	client, comet wsframe.Decoder

	open    pending
	connect string // the id of the client's last /meta/connect, if it is held
	doubt   int64  // until when the client may wait for a reply that nobody can give, in Unix nanoseconds
	session string // see Connected
	unseen  bool   // the reply to the last handshake was not seen
	opaque  bool   // compressed messages of the comet cannot be read
	spoke   bool   // the comet has sent a compressed message
	broken  bool   // what the client sends cannot be read
	batch   bool   // the last WebSocket message of the client held several Bayeux messages
	left    bool   // the client has said goodbye
}

// New returns a Dialogue for a WebSocket with the negotiated options n. ok is false if the client's
// messages cannot be read.
func New(n wsframe.Negotiated) (d Dialogue, ok bool) {
	return Dialogue{
		client: wsframe.Decoder{Limit: maxMessage, Deflate: n.Deflate, Skip: true},
		comet:  wsframe.Decoder{Limit: maxReply, Deflate: n.Deflate, Skip: true, Server: true},
		opaque: n.Deflate && n.ServerContext,
	}, !n.ClientContext
}

// Again resets d to the state of a new WebSocket with the same negotiated options, and returns it.
func (d *Dialogue) Again() *Dialogue {
	*d = Dialogue{client: d.client, comet: d.comet, opaque: d.opaque}
	d.client.Reset()
	d.comet.Reset()
	return d
}

// Readable reports whether what the client sends can be read.
func (d *Dialogue) Readable() bool { return !d.broken }

// Between reports whether the client has finished every message and frame that it has begun.
func (d *Dialogue) Between() bool { return d.client.Between() }

// Idle reports whether the client waits for no reply and is between messages.
func (d *Dialogue) Idle() bool { return d.connect == "" && d.open.empty() && d.Between() }

// Handshaking reports whether the client waits for the reply to a handshake that it sent by itself, and for no other,
// and is between messages.
func (d *Dialogue) Handshaking() bool {
	r := d.open.first
	return r != nil && r.next == nil && string(r.channel) == bayeux.MetaHandshake && !r.missed &&
		!d.batch && d.connect == "" && d.Between()
}

// Said processes bytes from the client to its comet. It calls see, if not nil, with the messages of each
// frame, and returns the number of messages and close frames completed.
func (d *Dialogue) Said(p []byte, now time.Time, see func([]bayeux.Message)) (ended int) {
	d.each(p, func(m wsframe.Message, _, _ []byte) bool {
		if m.Op <= wsframe.OpClose {
			ended++
		}
		ok := d.text(m, func(text []byte) bool {
			if see != nil {
				if messages, err := bayeux.Parse(text); err == nil {
					see(messages)
				}
			}
			var few [2]scanner.Outline
			all, ok := outline(few[:0], text)
			d.batch = len(all) > 1
			for i := range all {
				d.asks(&all[i], text, now)
			}
			return ok
		})
		switch {
		case m.Op == wsframe.OpClose:
			d.left = true
		case m.Op < wsframe.OpClose && !ok:
			d.doubt = now.Add(replyTimeout).UnixNano()
		}
		return true
	})
	return ended
}

// outline returns the outlines of the messages in text, in buf if they fit. It is not ok if text is no Bayeux.
func outline(buf []scanner.Outline, text []byte) (all []scanner.Outline, ok bool) {
	all = buf
	if scanner.Each(text, func(o scanner.Outline) bool { all = append(all, o); return true }) {
		return all, true
	}
	messages, err := bayeux.Parse(text)
	if err != nil {
		return nil, false
	}
	for i := range messages {
		buf = append(buf, scanner.OutlineOf(&messages[i]))
	}
	return buf, true
}

// each calls f for each message from the client, until f returns false. It decodes a copy of p, because
// decoding modifies its input. part and rest together are the unmodified bytes after the message.
func (d *Dialogue) each(p []byte, f func(m wsframe.Message, part, rest []byte) bool) {
	c := chunk.Get()
	defer c.Free()
	for len(p) > 0 && !d.broken {
		part := c.Buf[:copy(c.Buf[:], p)]
		p = p[len(part):]
		for len(part) > 0 {
			m, left, err := d.client.Next(part)
			if err != nil {
				d.broken = true
				return
			}
			if part = left; m.Op != 0 && !f(m, part, p) {
				return
			}
		}
	}
}

// text calls read with the text of m. It returns false if m has no readable text or read returns false.
func (d *Dialogue) text(m wsframe.Message, read func([]byte) (ok bool)) (ok bool) {
	switch {
	case m.Op != wsframe.OpText || m.Skipped:
		return false
	case !m.Deflated:
		return read(m.Payload)
	}
	return wsframe.Inflate(m.Payload, maxMessage, func(text []byte) { ok = read(text) }) == nil && ok
}

// asks records that o, one of the messages in text, awaits a reply.
func (d *Dialogue) asks(o *scanner.Outline, text []byte, now time.Time) {
	faye := false
	switch string(o.Channel) {
	case bayeux.MetaDisconnect:
		d.left = true
		return
	case bayeux.MetaHandshake:
		d.unseen, d.session = d.opaque, ""
	case bayeux.MetaSubscribe:
		faye = seemsFayes(text)
	case bayeux.MetaConnect:
		d.session = string(o.ClientID)
		if len(o.ID) <= maxID {
			d.connect = string(o.ID)
			return
		}
	}
	if len(o.ID) > 0 && (d.opaque || !d.open.add(o, faye, now)) {
		d.doubt = now.Add(replyTimeout).UnixNano()
	}
}

// seemsFayes reports whether text appears to come from Faye's client, which sends each message on its
// own.
func seemsFayes(text []byte) bool {
	messages, err := bayeux.Parse(text)
	return err == nil && len(messages) == 1 && scanner.SeemsFayes(&messages[0])
}

// Connected returns the clientId of the last /meta/connect since the previous call, or "" if there was none. If unseen
// is true, that connect was the first after a handshake whose reply could not be read.
func (d *Dialogue) Connected() (clientID string, unseen bool) {
	if d.session != "" {
		clientID, unseen = d.session, d.unseen
		d.session, d.unseen = "", false
	}
	return clientID, unseen
}

// successful is the end of the field name that marks a reply. A search is fastest if its first byte is rare.
var successful = []byte(`ful"`)

// Heard processes bytes from the comet to its client. If they begin a session, it returns the clientId.
func (d *Dialogue) Heard(p []byte) (began string) {
	read := func(text []byte) {
		if id := d.replied(text); id != "" {
			began = id
		}
	}
	for len(p) > 0 && !d.broken {
		m, rest, err := d.comet.Next(p)
		if err != nil {
			d.broken = true
			break
		}
		p = rest
		switch {
		case m.Op != wsframe.OpText:
		case m.Skipped:
			d.open.miss()
		case !m.Deflated:
			if d.connect != "" || !d.open.empty() || d.opaque {
				read(m.Payload)
			}
		case d.opaque && !d.spoke, !d.opaque && !d.open.empty():
			// The first message refers to no earlier one. Halley compresses long messages only, and a reply to a
			// connect is short.
			d.spoke = true
			if wsframe.Inflate(m.Payload, maxMessage, read) != nil {
				d.open.miss()
			}
		}
	}
	return began
}

// replied notes the replies among messages of the comet.
func (d *Dialogue) replied(text []byte) (began string) {
	if !bytes.Contains(text, successful) {
		return ""
	}
	var few [2]scanner.Outline
	all, _ := outline(few[:0], text)
	for i := range all {
		switch o := &all[i]; {
		case !o.Reply:
		case string(o.Channel) == bayeux.MetaConnect:
			if string(o.ID) == d.connect {
				d.connect = ""
			}
		default:
			if string(o.Channel) == bayeux.MetaHandshake {
				began, d.unseen = string(o.ClientID), false
			}
			d.open.replied(o.ID)
		}
	}
	return began
}

// Lost returns a frame with replies to all messages that the comet left unanswered, or nil if there are
// none. ok is false if the client is leaving, or may be waiting for a reply that cannot be given.
//
// The reply to a subscribe of Faye's client is a successful one: it would forget a channel that was refused, and subscribes
// anew in its next session.
func (d *Dialogue) Lost(now time.Time, reply func(*bayeux.Message) bayeux.Reply) (frame []byte, ok bool) {
	if d.broken || d.left || now.UnixNano() < d.doubt {
		return nil, false
	}
	var text []byte
	d.open.expire(now)
	d.open.remove(func(r *request) bool {
		m := r.message()
		answer := reply(m)
		if r.faye {
			answer = bayeux.ReplyTo(m)
			answer.Successful = true
		}
		text = answer.AppendJSON(append(text, ','))
		return true
	})
	if d.connect != "" {
		answer := reply(&bayeux.Message{Channel: bayeux.MetaConnect, ID: d.connect, HasID: true})
		text, d.connect = answer.AppendJSON(append(text, ',')), ""
	}
	if text == nil {
		return nil, true
	}
	text[0] = '['
	return wsframe.TextFrame(false, append(text, ']')), true
}

// Ended is why a client without a comet cannot be served any more.
type Ended uint8

const (
	// NotEnded means that the client can still be served.
	NotEnded Ended = iota
	// ClientClosed means that the client has closed the WebSocket.
	ClientClosed
	// Unreadable means that the client sent invalid frames or messages.
	Unreadable
)

// Alone processes bytes from a client that has no comet. For each frame of messages, answer returns the
// reply, or nil if the messages need a comet. In that case Alone stops, and next holds that frame and
// everything after it. said holds the frames to send to the client.
func (d *Dialogue) Alone(p []byte, answer func([]bayeux.Message) []byte) (said, next []byte, ended Ended) {
	d.each(p, func(m wsframe.Message, part, rest []byte) bool {
		switch m.Op {
		case wsframe.OpClose:
			said, ended = append(said, wsframe.Close(closing(m.Payload))...), ClientClosed
			return false
		case wsframe.OpPing:
			said = wsframe.AppendFrame(said, wsframe.Fin|wsframe.OpPong, m.Payload)
			return true
		case wsframe.OpPong:
			return true
		}
		var reply []byte
		if !d.text(m, func(text []byte) bool {
			messages, err := bayeux.Parse(text)
			if err == nil {
				reply = answer(messages)
			}
			return err == nil
		}) {
			ended = Unreadable
			return false
		}
		if reply != nil {
			said = append(said, wsframe.TextFrame(false, reply)...)
			return true
		}
		next = append(append(wsframe.Masked(m), part...), rest...)
		return false
	})
	if d.broken {
		ended = Unreadable
	}
	return said, next, ended
}

// closing is the code that answers a close frame.
func closing(payload []byte) wsframe.Code {
	if code := wsframe.CodeOf(payload); code != wsframe.NoStatus {
		return code
	}
	return wsframe.Normal
}
