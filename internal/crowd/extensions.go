package crowd

import (
	"strconv"

	"github.com/halleycomet/halley/bayeux"
)

// extensions is a session's state in Bayeux extensions.
type extensions struct {
	batch        int64    // of the ack extension: the last one received
	wantAck, ack bool     // the client asks for it; the server takes part
	resumer      *resumer // nil without Options.Resume
}

// appendExt appends the field ext, if any, to a handshake, subscribe or connect.
func (e *extensions) appendExt(message []byte, channel string) []byte {
	var ext bayeux.RawJSON
	switch {
	case channel == bayeux.MetaHandshake && e.wantAck:
		ext = `{"ack":true}`
	case channel == bayeux.MetaConnect && e.ack:
		ext = bayeux.RawJSON(`{"ack":` + strconv.FormatInt(e.batch, 10) + "}")
	}
	if e.resumer != nil {
		ext = e.resumer.addPositions(ext, channel)
	}
	if ext == "" {
		return message
	}
	return append(append(message, `,"ext":`...), ext...)
}

// handleReply applies the successful reply to a handshake, subscribe or connect.
func (e *extensions) handleReply(m *bayeux.Message) {
	switch ack := m.ExtField("ack"); {
	case m.Channel == bayeux.MetaHandshake:
		e.batch, e.ack = 0, e.wantAck && (ack == "true" || ack.Field("enabled") == "true")
	case m.Channel == bayeux.MetaConnect && e.ack:
		if n, err := strconv.ParseInt(string(ack), 10, 64); err == nil {
			e.batch = n
		}
	}
}
