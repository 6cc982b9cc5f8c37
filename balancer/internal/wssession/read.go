package wssession

import (
	"github.com/halleycomet/halley/balancer/internal/chunk"
	"github.com/halleycomet/halley/balancer/internal/eventloop"
	"github.com/halleycomet/halley/balancer/internal/scanner"
	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/net/panicguard"
	"github.com/halleycomet/halley/internal/net/wsframe"
)

// inflateCost is the work of beginning to inflate a message, in bytes that could be inflated meanwhile.
const inflateCost = 1 << 10

// Progress says how far a call got. A call stops after the message with which its work reaches [eventloop.Turn],
// since a few compressed bytes can stand for a thousand times as many.
type Progress struct {
	Read int // bytes of the input; the caller gives the rest again later
	Work int // bytes that were inflated, and bytes of replies
}

// eachClientMessage calls f for each message from the client, until f returns false or a turn's work is done. It
// decodes a copy of p, because decoding modifies its input.
func (d *Dialogue) eachClientMessage(p []byte, done *Progress, f func(wsframe.Message) bool) {
	c := chunk.Get()
	defer c.Free()
	for done.Read < len(p) && !d.broken {
		for part := c.Buf[:copy(c.Buf[:], p[done.Read:])]; len(part) > 0 && !d.broken; {
			m, rest := d.decodeNext(&d.client, part)
			done.Read += len(part) - len(rest)
			part = rest
			if m.Op != 0 && (!f(m) || done.Work >= eventloop.Turn) {
				return
			}
		}
	}
	done.Read = len(p) // also what cannot be decoded
}

// decodeNext decodes p up to the end of a message. Invalid frames break the dialogue.
func (d *Dialogue) decodeNext(from *wsframe.Decoder, p []byte) (m wsframe.Message, rest []byte) {
	defer panicguard.Mark()
	m, rest, err := from.Next(p)
	d.broken = err != nil
	return m, rest
}

// readText calls read with the text of m. It returns false if m has no readable text or read returns false.
func readText(m wsframe.Message, done *Progress, read func([]byte) (ok bool)) (ok bool) {
	switch {
	case m.Op != wsframe.OpText || m.Skipped:
		return false
	case !m.Deflated:
		return read(m.Payload)
	}
	size := maxMessage // an error can come after that much
	err := wsframe.Inflate(m.Payload, maxMessage, func(text []byte) {
		size = len(text)
		ok = size <= maxMessage && read(text)
	})
	done.Work += inflateCost + size
	return err == nil && ok
}

// outlineMessages returns the outlines of the messages in text, in buf if they fit. It is not ok if text is no Bayeux.
func outlineMessages(buf []scanner.Outline, text []byte) (all []scanner.Outline, ok bool) {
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
