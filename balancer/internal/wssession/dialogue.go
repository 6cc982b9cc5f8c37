// Package wssession follows what a client and its comet say to each other over a WebSocket, while the bytes pass
// untouched. It knows which messages of the client have no reply yet, so that the balancer can reply to them
// when the comet is lost, and the client can go on with another comet on the same socket.
//
// # When the client cannot go on
//
// The balancer never risks a second reply, so it closes the WebSocket with 1012 if
//
//   - the client sent something other than a connect in the last 10 s, and the comet's messages cannot be read, as
//     CometD's compressed ones;
//   - a reply may have been in a message of over 16 KiB, or 64 KiB decompressed;
//   - more than 16 messages await a reply, or one has over 64 KiB, an id of over 32 characters or a channel of over
//     256;
//   - the client's messages are unreadable: they use another extension than permessage-deflate, or the server did not
//     accept client_no_context_takeover;
//   - the comet died within a message. Within a frame, the connection ends without a close frame.
//
// The limits on replies do not apply after [Dialogue.NoteAllServed].
//
// # Work
//
// The work of each call is bounded (see [Progress]), and a panic of its parsers is marked for package panicguard.
package wssession

import (
	"bytes"
	"time"

	"github.com/halleycomet/halley/balancer/internal/eventloop"
	"github.com/halleycomet/halley/balancer/internal/scanner"
	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/net/panicguard"
	"github.com/halleycomet/halley/internal/net/wsframe"
)

const (
	// maxMessage is the longest message that is read, in bytes, compressed or not.
	maxMessage = 64 << 10
	// maxReply is the longest message of a comet that is searched for replies.
	maxReply = 16 << 10
	// maxInflatePerCall is how much of a comet's messages is inflated in one call.
	maxInflatePerCall = 2 * eventloop.Turn
	// replyTimeout is how long a client waits for a reply.
	replyTimeout = 10 * time.Second
)

// Dialogue belongs to one goroutine at a time. It is small, because each tunnel has one.
type Dialogue struct {
	client, comet wsframe.Decoder

	pending         pending
	connectID       string  // the id of the client's last /meta/connect, if it is held
	untrackedUntil  int64   // until when the client may await a reply that is not tracked, in Unix nanoseconds
	ping            *string // the payload of the client's last ping, until the comet answers it
	session         string  // see TakeConnectedSession
	mayHideConnect  bool    // a /meta/connect may be among the messages that are not tracked
	handshakeUnseen bool    // the reply to the last handshake was not seen
	opaque          bool    // compressed messages of the comet cannot be read
	cometCompressed bool    // the comet has sent a compressed message
	broken          bool    // what the client sends cannot be read
	batch           bool    // the last WebSocket message of the client held several Bayeux messages
	connects        bool    // the client has sent a /meta/connect
	connectReplied  bool    // the comet has replied to one since the last handshake
	acks            bool    // it uses the ack extension
	counts          bool    // it acknowledges messages by count
	delivered       bool    // since its last connect, the comet has sent something that may be a delivery
	onlyReplies     bool    // see SawOnlyReplies
	clientLeft      bool    // the client has said goodbye
	accepted        bool    // the last reply to a handshake or connect that was seen is successful
	rejected        bool    // it is not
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

// Reset resets d to the state of a new WebSocket with the same negotiated options, and returns it.
func (d *Dialogue) Reset() *Dialogue {
	*d = Dialogue{client: d.client, comet: d.comet, opaque: d.opaque}
	d.client.Reset()
	d.comet.Reset()
	return d
}

// TakeConnect returns the id of the held /meta/connect, if there is one, for a caller that replies to it.
func (d *Dialogue) TakeConnect() (id string) {
	id, d.connectID = d.connectID, ""
	return id
}

// HoldsConnect reports whether the client waits for the reply to a /meta/connect.
func (d *Dialogue) HoldsConnect() bool { return d.connectID != "" }

// Readable reports whether what the client sends can be read.
func (d *Dialogue) Readable() bool { return !d.broken }

// BetweenMessages reports whether the client has finished every message and frame that it has begun.
func (d *Dialogue) BetweenMessages() bool { return d.client.AtMessageBoundary() }

// Idle reports whether the client waits for no reply and is between messages.
func (d *Dialogue) Idle() bool {
	return d.connectID == "" && d.pending.isEmpty() && d.BetweenMessages()
}

// AwaitsConnect reports whether the comet may have messages that it sends only after the client's next /meta/connect.
// With the ack extension that is so from the first message of a batch on.
func (d *Dialogue) AwaitsConnect() bool {
	if d.clientLeft || d.broken {
		return false
	}
	isBetweenConnects := (d.connects || d.acks) && d.connectID == ""
	owesAcknowledgement := d.acks && d.delivered
	return isBetweenConnects || owesAcknowledgement
}

// AwaitsFirstConnectReply reports whether the client has sent a /meta/connect, and no reply to any has been seen.
func (d *Dialogue) AwaitsFirstConnectReply() bool { return d.connectID != "" && !d.connectReplied }

// HasSession reports whether the comet has accepted the client's session, or seems to hold its connect. Where replies
// cannot be read, a rejection may have been followed by a new session.
func (d *Dialogue) HasSession() bool {
	seemsToHoldConnect := d.connectID != "" && (!d.rejected || d.opaque)
	return d.accepted || seemsToHoldConnect
}

// Handshaking reports whether the client waits for the reply to a handshake that it sent by itself, and for no other,
// and is between messages.
func (d *Dialogue) Handshaking() bool {
	r := d.pending.first
	return r != nil && r.next == nil && string(r.channel) == bayeux.MetaHandshake && !r.missed &&
		!d.batch && d.connectID == "" && d.BetweenMessages()
}

// ClientResult is the result of [Dialogue.FromClient].
type ClientResult struct {
	Progress
	Completed int              // messages and close frames that were completed
	Handshake bool             // one of the messages is a handshake
	Unread    bool             // one of the messages could not be read
	Batch     bool             // the last WebSocket message held several Bayeux messages
	First     []bayeux.Message // those of the first readable frame, if they were asked for
}

// FromClient processes bytes from the client to its comet. It stops after a handshake, which may have to wait for its turn.
func (d *Dialogue) FromClient(p []byte, now time.Time, parseFirst bool) (s ClientResult) {
	defer panicguard.Mark()
	d.eachClientMessage(p, &s.Progress, func(m wsframe.Message) bool {
		if m.Op <= wsframe.OpClose {
			s.Completed++
		}
		ok := readText(m, &s.Progress, func(text []byte) bool {
			if parseFirst && s.First == nil {
				s.First, _ = bayeux.Parse(text) // outlineMessages notices an error, too
			}
			var few [2]scanner.Outline
			all, ok := outlineMessages(few[:0], text)
			d.batch, s.Batch = len(all) > 1, len(all) > 1
			for i := range all {
				s.Handshake = s.Handshake || string(all[i].Channel) == bayeux.MetaHandshake
				d.noteRequest(&all[i], now)
			}
			return ok
		})
		switch {
		case m.Op == wsframe.OpClose:
			d.clientLeft = true
		case m.Op == wsframe.OpPing:
			d.ping = new(string(m.Payload))
		case m.Op < wsframe.OpClose && !ok:
			s.Unread = true
			d.mayHideConnect = true
			d.untrackedUntil = now.Add(replyTimeout).UnixNano()
		}
		return !s.Handshake
	})
	return s
}

// noteRequest records that o awaits a reply.
func (d *Dialogue) noteRequest(o *scanner.Outline, now time.Time) {
	switch string(o.Channel) {
	case bayeux.MetaDisconnect:
		d.clientLeft = true
		return
	case bayeux.MetaHandshake:
		d.handshakeUnseen, d.session = d.opaque, ""
		d.connectReplied = false
		d.connects, d.acks = false, bytes.Contains(o.Ext, ackField)
	case bayeux.MetaConnect:
		d.session = string(o.ClientID)
		d.counts = bytes.Contains(o.Ext, countField)
		d.connects, d.acks, d.delivered = true, bytes.Contains(o.Ext, ackField), false
		if len(o.ID) <= maxID {
			d.connectID = string(o.ID)
			d.mayHideConnect = false
			return
		}
		d.mayHideConnect = true
	}
	if len(o.ID) > 0 && (d.opaque || !d.pending.add(o, now)) {
		d.untrackedUntil = now.Add(replyTimeout).UnixNano()
	}
}

// TakeConnectedSession returns the clientId of the last /meta/connect since the previous call, or "" if there was none.
// If unseen is true, that connect was the first after a handshake whose reply could not be read.
func (d *Dialogue) TakeConnectedSession() (clientID string, unseen bool) {
	if d.session != "" {
		clientID, unseen = d.session, d.handshakeUnseen
		d.session, d.handshakeUnseen = "", false
	}
	return clientID, unseen
}

// ackField is the key of the ack extension.
var ackField = []byte(`"ack"`)

// replyMarker is the end of the field name that marks a reply. A search is fastest if its first byte is rare.
var replyMarker = []byte(`ful"`)

// CometResult is the result of [Dialogue.FromComet].
type CometResult struct {
	NewSession string // the clientId of a session that has begun
	Refused    bool   // a handshake was refused, and the client is not advised to try again
	Work       int    // as in Progress

	ConnectError string // of a reply to a connect

	HandshakeReplied bool
	HandshakeError   string // of that reply
	Unread           bool   // a message was not read, so it may have been such a reply
}

// FromComet processes bytes from the comet to its client. It always gets through them: what it has no time to inflate
// stays unread, like a message that is too long.
func (d *Dialogue) FromComet(p []byte) (result CometResult) {
	defer panicguard.Mark()
	var done Progress
	deliveredBefore := d.delivered
	d.delivered = false
	for len(p) > 0 && !d.broken {
		var m wsframe.Message
		m, p = d.decodeNext(&d.comet, p)
		if m.Op == wsframe.OpPong && d.ping != nil && *d.ping == string(m.Payload) {
			d.ping = nil
		}
		if m.Op != wsframe.OpText {
			result.Unread = result.Unread || m.Op == wsframe.OpBinary
			continue
		}
		if !d.mayContainReply(m) {
			d.delivered, result.Unread = true, true
			continue
		}
		tooLate := m.Deflated && done.Work >= maxInflatePerCall
		if tooLate || !readText(m, &done, func(text []byte) bool { d.noteReplies(text, &result); return true }) {
			d.pending.markMissed()
			d.delivered, result.Unread = true, true
		}
	}
	d.onlyReplies = !d.delivered && !result.Unread && !d.broken && d.comet.AtMessageBoundary()
	d.delivered = d.delivered || deliveredBefore
	result.Work = done.Work
	return result
}

// SawOnlyReplies reports whether the bytes of the last call of [Dialogue.FromComet] are known to hold no part of a delivery.
func (d *Dialogue) SawOnlyReplies() bool { return d.onlyReplies }

// mayContainReply reports whether a message of the comet may hold a reply that is awaited.
func (d *Dialogue) mayContainReply(m wsframe.Message) bool {
	switch {
	case !m.Deflated:
		return d.connectID != "" || !d.pending.isEmpty() || d.opaque
	case d.opaque: // only the first message refers to no earlier one
		first := !d.cometCompressed
		d.cometCompressed = true
		return first
	}
	return !d.pending.isEmpty() // Halley compresses long messages only, and a reply to a connect is short
}

// noteReplies notes the replies among messages of the comet.
func (d *Dialogue) noteReplies(text []byte, result *CometResult) {
	if !bytes.Contains(text, replyMarker) {
		d.delivered = true
		return
	}
	var few [2]scanner.Outline
	all, _ := outlineMessages(few[:0], text)
	for i := range all {
		switch o := &all[i]; {
		case !o.Reply:
			d.delivered = true
		case string(o.Channel) == bayeux.MetaConnect:
			d.accepted, d.rejected = o.Successful, !o.Successful
			d.connectReplied = true
			if !o.Successful && result.ConnectError == "" {
				result.ConnectError = errorOf(text, i)
			}
			if string(o.ID) == d.connectID {
				d.connectID = ""
			}
		default:
			if string(o.Channel) == bayeux.MetaHandshake {
				if !o.Successful && !result.HandshakeReplied {
					result.HandshakeError = errorOf(text, i)
				}
				d.noteHandshakeReply(o, result)
			}
			d.pending.removeID(o.ID)
		}
	}
}

// noteHandshakeReply notes the reply to a handshake.
func (d *Dialogue) noteHandshakeReply(reply *scanner.Outline, result *CometResult) {
	result.HandshakeReplied = true
	d.handshakeUnseen, d.accepted, d.rejected = false, reply.Successful, !reply.Successful
	if reply.Successful { // Faye's server copies the clientId of a handshake into its refusal, too
		result.NewSession = string(reply.ClientID)
		return
	}
	result.Refused = IsFinal(bayeux.RawJSON(reply.Advice))
}

// errorOf returns the error of the ith message in a text. Outlines leave it out, since it is rarely needed.
func errorOf(text []byte, i int) string {
	if messages, err := bayeux.Parse(text); err == nil && i < len(messages) {
		return messages[i].Error
	}
	return ""
}

// IsFinal reports whether the advice of a refused handshake leaves its client no further try.
func IsFinal(advice bayeux.RawJSON) bool {
	a, _ := bayeux.ParseAdvice(advice)
	return a.Reconnect != bayeux.ReconnectHandshake && a.Reconnect != bayeux.ReconnectRetry
}

// Subscribing reports whether the client waits for the reply to a subscribe or an unsubscribe.
func (d *Dialogue) Subscribing() bool {
	for r := d.pending.first; r != nil; r = r.next {
		if c := string(r.channel); c == bayeux.MetaSubscribe || c == bayeux.MetaUnsubscribe {
			return true
		}
	}
	return false
}
