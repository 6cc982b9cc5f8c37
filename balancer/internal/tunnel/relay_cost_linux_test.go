package tunnel

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/net/wsframe"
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
