package tunnel

import (
	"bytes"
	"sync/atomic"
)

// owner is that of a test's tunnel.
type owner struct {
	ended    chan End
	messages atomic.Int64 // that were counted
}

func (o *owner) Count(messages int)       { o.messages.Add(int64(messages)) }
func (o *owner) Ended(_ *Tunnel, why End) { o.ended <- why }

// Refuse answers a message with "no " and itself, and one that says halfCloseClient not at all.
func (o *owner) Refuse(message []byte) []byte {
	if bytes.Equal(message, []byte("halfCloseClient")) {
		return nil
	}
	return append([]byte("no "), message...)
}
