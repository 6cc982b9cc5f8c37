package headers

import (
	"bytes"

	"github.com/halleycomet/halley/internal/web/movewire"
)

// barrierLine offers the barrier in the upgrade of a WebSocket that the balancer can keep open, and accepts it in the response.
const barrierLine = movewire.Header + ": " + movewire.Barrier + "\r\n"

// CutBarrier removes the line with which a comet accepts the barrier from the head of a response. It modifies head.
func CutBarrier(head []byte) (rest []byte, isAccepted bool) {
	at := 0
	for line := range bytes.Lines(head) {
		if bytes.EqualFold(line, []byte(barrierLine)) {
			return append(head[:at], head[at+len(line):]...), true
		}
		at += len(line)
	}
	return head, false
}
