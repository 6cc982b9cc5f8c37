package tunnel

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/net/wsframe/wsframetest"
)

// queryCounter counts how often a relay asks the kernel for the unacknowledged bytes.
type queryCounter struct {
	driver
	queries int
}

func (q *queryCounter) unacknowledged(to side) int {
	q.queries++
	return q.driver.unacknowledged(to)
}

// A client that leaves without a close frame gets none, unless it may lack a message.
func TestClientThatLeavesCostsOnlyWhatItsMessagesNeed(t *testing.T) {
	t.Parallel()
	message := wsframe.TextFrame(false, []byte(`[{"channel":"/a","data":1}]`))
	for name, c := range map[string]struct {
		isReply     bool
		wantQueries int
	}{"a reply": {isReply: true}, "a message": {wantQueries: 1}} {
		t.Run(name, func(t *testing.T) {
			h := plain.newManualTunnel(t, time.Minute)
			counter := &queryCounter{driver: h.l}
			h.do(func() { h.l.driver, h.l.hasSentOnlyReplies = counter, true })
			h.l.owner.(*owner).seesReplies.Store(c.isReply)
			h.comet.Write(message)
			h.expectBytes(h.client, message)
			h.client.CloseWrite()
			h.expectEOF(h.comet)
			h.comet.Close()
			h.expectEOF(h.client)
			h.expectEnd(None)
			if counter.queries != c.wantQueries || h.isCutOff() {
				t.Errorf("got %d queries, cut off: %t; want %d, false", counter.queries, h.isCutOff(), c.wantQueries)
			}
		})
	}
}

func TestUndeliveredMessageAfterOnlyRepliesCutsTheClientOff(t *testing.T) {
	t.Parallel()
	message := wsframe.TextFrame(false, []byte(`[{"channel":"/a","data":"more than the end of a stream"}]`))
	h := plain.newManualTunnel(t, time.Minute)
	h.do(func() { h.l.isDelivered, h.l.hasSentOnlyReplies = true, true })
	h.makeHalfOpen()
	h.comet.Write(message)
	h.expectBytes(h.client, message)
	h.do(h.l.closeBoth)
	if !h.isCutOff() {
		t.Error("the client is not cut off")
	}
}

func TestClientThatLeavesWithoutAMessageOfItsFormerTunnelIsCutOff(t *testing.T) {
	t.Parallel()
	h := plain.newManualTunnel(t, time.Minute)
	h.do(func() {
		h.l.client.Write(muchMore) // as the former tunnel; the kernel keeps what the client does not take
		h.l.reattacher = bystander{}
		h.l.start(Preamble{})
	})
	h.client.CloseWrite()
	h.expectEOF(h.comet)
	h.comet.Close()
	h.expectEnd(None)
	if !h.isCutOff() {
		t.Error("the client is not cut off")
	}
}

// unacknowledging is a driver whose client never acknowledges what it is sent.
type unacknowledging struct{ driver }

func (unacknowledging) unacknowledged(side) int { return 1000 }

// Each case differs in one way from that of a client which has left and lacks nothing.
func TestClientThatMayNeedFinalFramesGetsThem(t *testing.T) {
	t.Parallel()
	leave := func(h *manualTunnel) {
		h.client.CloseWrite()
		h.expectEOF(h.comet)
	}
	pass := func(h *manualTunnel, from, to peer, frame []byte) {
		from.Write(frame)
		h.expectBytes(to, frame)
	}
	for name, prepare := range map[string]func(*manualTunnel){
		"it is still there": func(*manualTunnel) {},
		"it awaits the reply to its close frame": func(h *manualTunnel) {
			pass(h, h.client, h.comet, wsframe.MaskedClose(wsframe.Normal))
			leave(h)
		},
		"it lacks a message": func(h *manualTunnel) {
			h.do(func() { h.l.driver = unacknowledging{h.l} })
			pass(h, h.comet, h.client, wsframe.TextFrame(false, []byte(`[{"channel":"/a","data":1}]`)))
			leave(h)
		},
		"it has only a part of a message": func(h *manualTunnel) {
			h.l.owner.(*owner).seesReplies.Store(true)
			pass(h, h.comet, h.client, wsframetest.Frame(1, false, []byte(`[`), false))
			leave(h)
		},
		"a close is pending": func(h *manualTunnel) {
			leave(h)
			h.l.reason.Store(uint32(CometDown))
		},
		"a graceful close is pending": func(h *manualTunnel) {
			leave(h)
			h.l.graceful.Store(uint32(Draining))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := plain.newManualTunnel(t, time.Minute)
			h.do(func() { h.l.isDelivered, h.l.hasSentOnlyReplies = true, true })
			prepare(h)
			h.comet.Close()
			h.expectBytes(h.client, wsframe.CloseFrame(wsframe.Restart))
			h.expectEOF(h.client)
		})
	}
}
