package crowd

import (
	"strconv"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/resume"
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

// resumer is a client's state in Halley's extension for durable channels. It outlives the client's sessions.
type resumer struct {
	tracker     resume.Tracker
	onGap       func(resume.Gap)
	subscribing []string // the channels of the last subscribe
	durable     bool     // its reply had positions
}

// Durable reports whether the server has given positions to the last subscribe. That needs [Options.Resume].
func (s *Session) Durable() bool { return s.ext.resumer != nil && s.ext.resumer.durable }

// addPositions adds the positions to the ext of a subscribe or connect.
func (r *resumer) addPositions(ext bayeux.RawJSON, channel string) bayeux.RawJSON {
	var marks bayeux.RawJSON
	switch channel {
	case bayeux.MetaSubscribe:
		marks = r.tracker.Subscribe(r.subscribing...)
	case bayeux.MetaConnect:
		marks = r.tracker.Connect()
	}
	if marks == "" {
		return ext
	}
	return ext.With(resume.Ext, marks)
}

// dropDuplicates removes from a frame the messages that the client already has, and reports the frame's gaps.
func (r *resumer) dropDuplicates(text *[]byte) error {
	all, err := bayeux.Parse(*text) // which copies
	if err != nil {
		return err
	}
	kept := append((*text)[:0], '[')
	for i := range all {
		m := &all[i]
		if m.Channel == bayeux.MetaSubscribe {
			r.durable = m.ExtField(resume.Ext) != ""
		}
		pass, gaps := r.tracker.Receive(m)
		for _, gap := range gaps {
			r.onGap(gap)
		}
		if !pass {
			continue
		}
		if len(kept) > 1 {
			kept = append(kept, ',')
		}
		kept = append(kept, m.Raw...)
	}
	*text = append(kept, ']')
	return nil
}
