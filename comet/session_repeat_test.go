package comet

import (
	"fmt"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// askOnNewSocket sends a connect on a new WebSocket, and returns what comes up to its reply.
func (f *fixture) askOnNewSocket(id, connect string) (got string) {
	c := f.ws()
	c.id = id
	c.say(connect)
	for !strings.Contains(got, "/meta/connect") {
		got += c.hear()
	}
	return got
}

func TestFifthRequestForABatchEndsTheSession(t *testing.T) {
	t.Parallel()
	byBatch := func(n int) string { return acked(n, `"timeout":0`) }
	for name, c := range map[string]struct {
		begin func(*fixture) string
		ask   func(f *fixture, id, connect string) string
		// The connects confirm nothing, and the first message.
		before, after string
	}{
		"batches, polling":   {(*fixture).acking, (*fixture).post, byBatch(1), byBatch(5)},
		"batches, WebSocket": {(*fixture).acking, (*fixture).askOnNewSocket, byBatch(1), byBatch(5)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				core, logs := observer.New(zap.WarnLevel)
				f := start(t, func(c *Config) { c.Log = zap.New(core) })
				id, publisher := c.begin(f), f.connected()
				for n, connect := range []string{c.before, c.after} {
					for k := range f.sockets() { // The message must wait for the first request.
						k.Abort()
					}
					eventually(t, "the end of the sockets", func() bool { return len(f.sockets()) == 0 })
					publish(f, publisher, "/b", n)
					for range 4 {
						mustHold(t, c.ask(f, id, connect), fmt.Sprintf(`"data":%d`, n), `"successful":true`)
					}
				}
				mustHold(t, c.ask(f, id, c.after), "402::session_unknown", `"reconnect":"handshake"`)
				if got := f.cutsBy("repeated_batch"); got != 1 {
					t.Errorf("%v sessions were counted, want 1", got)
				}
				mustHold(t, fmt.Sprint(logs.FilterMessageSnippet("same messages").All()), "/b")
			})
		})
	}
}

func TestRepeatedNumberWithoutMessagesEndsNoSession(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		id := f.acking()
		for range 2 * maxBatchRequests {
			mustHold(t, f.post(id, acked(1, `"timeout":0`)), `"successful":true`)
		}
	})
}

func TestLinkMayAskForABatchAnyNumberOfTimes(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f, _ := startCloud(t, nil)
		id := clientID(t, f.post("?", `[{"channel":"/meta/handshake","ext":{"ack":true,"org.cometd.oort":{"secret":"good"}}}]`))
		f.post(id, subscribeToB)
		publish(f, f.connected(), "/b", 1)
		for range 2 * maxBatchRequests {
			mustHold(t, f.post(id, acked(0, `"timeout":0`)), `"data":1`, `"successful":true`)
		}
	})
}

func TestRefusedMessageRestartsTheCountOfRequests(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, func(c *Config) { c.FullQueue = FullQueueDrop })
		id := f.acking()
		publish(f, f.connected(), "/b", 1)
		for i := range 2 * maxBatchRequests {
			mustHold(t, f.post(id, acked(1, `"timeout":0`)), `"data":1`, `"successful":true`)
			f.session(id).lowerSizeLimit(&largeMessage{channel: "/b", size: 1<<20 - i})
		}
	})
}
