package crowd

import (
	"bytes"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/web/movewire"
)

// ResultOfMove returns what a frame says about a move of its session between Halley's comets: that the session has
// continued, or why it has not. The result is empty for any other frame.
func ResultOfMove(frame []byte) movewire.Reason {
	if !bytes.Contains(frame, []byte(`"`+movewire.Ext+`"`)) {
		return ""
	}
	messages, _ := bayeux.Parse(frame) // what cannot be read says nothing
	for i := range messages {
		m := &messages[i]
		switch ext := m.ExtField(movewire.Ext); {
		case m.Channel != bayeux.MetaConnect || ext == "":
		case m.Successful:
			return movewire.Continued
		default:
			return movewire.Reason(ext.Field("failed").Text()).OrEnded()
		}
	}
	return ""
}
