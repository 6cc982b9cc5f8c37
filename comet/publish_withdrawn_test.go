package comet

import (
	"slices"
	"testing"

	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/net/wsframe/wsframetest"
)

// No payload can pass for a close frame, and nothing may follow a close frame.
func FuzzEndingOf(f *testing.F) {
	closeFrame := wsframetest.Frame(wsframe.OpClose, true, wsframe.ClosePayload(wsframe.Normal, ""), true)
	f.Add([]byte(`[{"channel":"/x","data":1}]`))
	f.Add(closeFrame)
	f.Add([]byte{wsframe.Fin | wsframe.OpText, 0xff, 0xff})
	f.Fuzz(func(t *testing.T, input []byte) {
		endingOf(input) // This must neither panic nor hang.
		message := wsframe.AppendMasked(nil, wsframe.Fin|wsframe.OpText, 0, input)
		if endingOf(message) != endingAbrupt {
			t.Error("a message alone ends in order")
		}
		if endingOf(slices.Concat(message, closeFrame)) != endingInOrder {
			t.Error("a message with a close frame does not end in order")
		}
		if len(input) > 0 && endingOf(slices.Concat(message, closeFrame, input)) != endingAbrupt {
			t.Error("input after the close frame ends in order")
		}
	})
}
