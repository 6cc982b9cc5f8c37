package crowd

import (
	"bytes"
	"slices"

	"github.com/halleycomet/halley/bayeux"
)

var successful = []byte(`"successful"`)

// Replies returns the replies in a frame or answer. It skips parsing if the text lacks "successful", which
// every reply has and no other message does.
func Replies(text []byte) ([]bayeux.Message, error) {
	if !bytes.Contains(text, successful) {
		return nil, nil
	}
	all, err := bayeux.Parse(text)
	return slices.DeleteFunc(all, func(m bayeux.Message) bool { return !m.HasSuccessful }), err
}
