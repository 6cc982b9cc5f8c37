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
	left    bool   // the client has said goodbye
}

// New follows a WebSocket on which this was negotiated. It is not ok if the client's messages cannot be read.
func New(n wsframe.Negotiated) (d Dialogue, ok bool) {
	return Dialogue{
		client: wsframe.Decoder{Limit: maxMessage, Deflate: n.Deflate, Skip: true},
		comet:  wsframe.Decoder{Limit: maxReply, Deflate: n.Deflate, Skip: true, Server: true},
		opaque: n.Deflate && n.ServerContext,
	}, !n.ClientContext
}

// Again is the same WebSocket before anything was said on it.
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

// Said takes what the client sends to its comet. Each frame with messages is shown to see, unless that is nil. It
// returns how many messages and close frames came to their end.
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

// each decodes what the client sends, in a copy, because decoding changes it. It ends when f returns false. What
// follows a message is in two parts, of which both are as the client sent them.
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

// text reads the text of a frame. It is not ok if there is none, or read says so.
func (d *Dialogue) text(m wsframe.Message, read func([]byte) (ok bool)) (ok bool) {
	switch {
	case m.Op != wsframe.OpText || m.Skipped:
		return false
	case !m.Deflated:
		return read(m.Payload)
	}
	return wsframe.Inflate(m.Payload, maxMessage, func(text []byte) { ok = read(text) }) == nil && ok
}

// asks notes that a message of a text waits for its reply.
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

// seemsFayes reports whether a text, which is one of messages, is of Faye's client. That sends each message by itself.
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

// Heard takes what the comet sends to its client. It returns the clientId of a session that begins with that.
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

// Lost replies to all that the comet has left open, as a frame for the client; nil if there is nothing. It is not ok
// if the client may wait for a reply that cannot be given, or wants no more.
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
	// NotEnded means that it can.
	NotEnded Ended = iota
	// ClientClosed means that it has closed the WebSocket.
	ClientClosed
	// Unreadable means that it sends no frames, or no messages.
	Unreadable
)

// Alone takes what the client says while it has no comet. For each frame with messages, answer returns the text that
// replies to them, or nil if they are for a comet: then next is that frame and all that follows, and nothing more is
// read. The frames in said are for the client.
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
