package balancer

import (
	"slices"

	"github.com/halleycomet/halley/balancer/internal/scanner"
	"github.com/halleycomet/halley/bayeux"
)

// refuseLast refuses messages that a client sends after the comet's side of its WebSocket was told to
// close. No comet got them, so they are safe to resend. Messages that the client repeats by itself once
// the WebSocket closes get no reply.
func refuseLast(text []byte) []byte {
	messages, err := bayeux.Parse(text)
	if err != nil {
		return nil
	}
	messages = slices.DeleteFunc(messages, func(m bayeux.Message) bool {
		return m.Channel == bayeux.MetaHandshake || m.Channel == bayeux.MetaConnect || scanner.SeemsFayes(&m)
	})
	if len(messages) == 0 {
		return nil
	}
	return repliesTo(messages, refusal(bayeux.ErrorNoComet))
}
