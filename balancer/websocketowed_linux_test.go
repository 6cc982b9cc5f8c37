package balancer

import (
	"testing"

	"github.com/halleycomet/halley/internal/wsframe"
	"github.com/halleycomet/halley/internal/wsframe/wsframetest"
)

// What a WebSocket that changes its comet is owed.

// sends passes a frame from the client to the comet.
func (s *scriptedSocket) sends(frame []byte) {
	s.t.Helper()
	s.client.Write(frame)
	s.hears(s.comet, frame)
}

func TestPingThatALostCometTookIsAnswered(t *testing.T) {
	s := scriptSocket(t, quick(), "")
	ping := func(text string) []byte { return wsframetest.Frame(wsframe.OpPing, true, []byte(text), true) }
	pong := func(text string) []byte { return wsframetest.Frame(wsframe.OpPong, true, []byte(text), false) }
	s.passes(connect("2", "lost"))
	s.sends(ping("one"))
	s.sends(ping("two"))
	s.comet.Write(pong("one"))
	s.hears(s.client, pong("one"))
	s.comet.Close()
	s.hears(s.client, pong("two"))
	s.gets("2 402::session_unknown")

	s.moves()
	s.replies(welcome)
	s.gets("1")
	s.sends(ping("three"))
	s.comet.Write(pong("three"))
	s.gets()
	s.losesComet() // without a second pong
}

// A WebSocket keeps the headers of its upgrade, and the token in them runs out.
func TestRefusalAfterASessionClosesTheWebSocket(t *testing.T) {
	const refusal = `[{"id":"1","channel":"/meta/handshake","successful":false,"error":"403::handshake_denied","advice":{"reconnect":"none"}}]`
	s := scriptSocket(t, quick(), "")
	s.passes(handshake)
	s.replies(refusal)
	s.gets("1 403::handshake_denied") // on a fresh WebSocket it is meant for the client

	s.losesComet()
	s.moves()
	s.replies(refusal)
	s.gets("close 1012")
}
