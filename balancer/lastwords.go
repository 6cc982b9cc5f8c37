package balancer

import (
	"slices"

	"github.com/halleycomet/halley/balancer/internal/dialogue"
	"github.com/halleycomet/halley/balancer/internal/scanner"
	"github.com/halleycomet/halley/bayeux"
)

// refuseLast refuses messages that a client sends after the comet's side of its WebSocket was told to
// close. No comet got them, so they are safe to resend. Messages that the client repeats by itself once
// the WebSocket closes get no reply.
//
// Clients do not repeat a subscribe within a session, so a refused one ends the session: the held connect is told to
// handshake. talk knows that connect, and may be nil.
func refuseLast(text []byte, talk *dialogue.Dialogue) []byte {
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
	if talk != nil && has(messages, bayeux.MetaSubscribe) {
		if id := talk.TakeConnect(); id != "" {
			messages = append(messages, bayeux.Message{Channel: bayeux.MetaConnect, ID: id, HasID: true})
		}
	}
	return repliesTo(messages, func(m *bayeux.Message) bayeux.Reply {
		if m.Channel == bayeux.MetaConnect {
			return sessionLost(m)
		}
		return refusal(bayeux.ErrorNoComet)(m)
	})
}
