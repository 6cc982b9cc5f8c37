package client

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// numbered sends messages with these numbers as their data.
func numbered(numbers ...int) scripted {
	return func(p *peer, _ bayeux.Message) {
		for _, n := range numbers {
			p.send(fmt.Sprintf(`{"channel":"/a","data":%d}`, n))
		}
	}
}

func endOfBatch(n int) scripted {
	return answering(fmt.Sprintf(`"successful":true,"ext":{"ack":%d}`, n))
}

func TestAcknowledgedMessages(t *testing.T) {
	t.Parallel()
	cut := closing(1001, "")
	for _, tt := range []struct {
		name, granted  string
		connects       []scripted
		acks, messages string
		resumes        bool
	}{
		{
			name: "cuts within batches", granted: `{"ack":true}`,
			connects: []scripted{
				then(numbered(1), endOfBatch(1)),
				then(numbered(2, 3), cut),
				then(numbered(2), cut),
				then(numbered(2, 3, 4), cut),
				then(numbered(2, 3, 4, 5), endOfBatch(5)),
				then(numbered(5, 6), endOfBatch(6)), // equal to the one before, but another
			},
			acks: "0 1 1 1 1 5 6", messages: "1 2 3 4 5 5 6", resumes: true,
		},
		{
			name: "what has come is resent in two batches", granted: `{"ack":{"enabled":true,"batch":1}}`,
			connects: []scripted{then(numbered(1, 2), cut), then(numbered(1), endOfBatch(2)), then(numbered(2, 3), endOfBatch(3))},
			acks:     "0 0 2 3", messages: "1 2 3", resumes: true,
		},
		{
			name: "a malformed message", granted: `{"ack":true}`,
			connects: []scripted{endOfBatch(1), then(numbered(1), sending(`{"channel":"/a","data":NaN}`)), then(numbered(2), endOfBatch(3))},
			acks:     "0 1 2 3", messages: "1 2",
		},
		{
			name: "too large a message", granted: `{"ack":true}`,
			connects: []scripted{sending(`{"channel":"/a","data":"` + strings.Repeat("x", 1000) + `"}`), then(numbered(1), endOfBatch(2))},
			acks:     "0 1 2", messages: "1",
		},
		{
			name: "not granted", granted: `{}`,
			connects: []scripted{then(numbered(1), cut), then(numbered(2), endOfBatch(1))},
			messages: "1 2",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				f := newFake(t)
				f.on("/meta/handshake", answering(`"successful":true,"clientId":"c1","ext":`+tt.granted))
				f.on("/meta/connect", append(slices.Clone(tt.connects), silence)...)
				a := f.run(func(c *Config, _ *app) { c.Resume, c.MaxMessageSize, c.BackoffMax = true, 1000, c.BackoffMin })
				pass(5 * time.Second)
				if asked := f.message("/meta/handshake", 0).Ext.Field("ack"); asked != "true" {
					t.Errorf("the handshake has ack %q", asked)
				}
				var acks []string
				for i := range len(tt.connects) + 1 {
					acks = append(acks, string(f.message("/meta/connect", i).Ext.Field("ack")))
				}
				equal(t, "acknowledged", strings.Fields(strings.Join(acks, " ")), strings.Fields(tt.acks))
				equal(t, "delivered", numbersHeard(a), strings.Fields(tt.messages))
				if a.Resumes() != tt.resumes {
					t.Errorf("Resumes is %v", a.Resumes())
				}
			})
		})
	}
}

// numbersHeard lists the data of the messages that were delivered.
func numbersHeard(a *app) (numbers []string) {
	for _, line := range a.heard() {
		if data, ok := strings.CutPrefix(line, "message /a "); ok {
			numbers = append(numbers, data)
		}
	}
	return numbers
}

// The messages that follow a handshake reply may arrive before or after the first connect has left, or not at all.
func TestMessagesOfAnAcknowledgedHandshakeComeOnce(t *testing.T) {
	t.Parallel()
	granted := answering(`"successful":true,"clientId":"c1","x-messages":2,"ext":{"ack":{"enabled":true,"batch":1}}`)
	batch := then(numbered(1, 2, 3), endOfBatch(2))
	for name, tt := range map[string]struct {
		via       Transport
		handshake scripted
		connects  []scripted
	}{
		"before":  {LongPolling, then(granted, numbered(1, 2)), []scripted{batch}},
		"after":   {WebSocket, granted, []scripted{then(numbered(1, 2), batch)}},
		"cut off": {WebSocket, granted, []scripted{then(numbered(1), closing(1001, "")), batch}},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				f := newFake(t)
				f.on("/meta/handshake", tt.handshake)
				f.on("/meta/connect", tt.connects...)
				a := f.run(func(c *Config, _ *app) { c.Resume, c.Transports = true, []Transport{tt.via} })
				pass(5 * time.Second)
				equal(t, "delivered", numbersHeard(a), []string{"1", "2", "3"})
			})
		})
	}
}

// A proxy's page, or an answer that ends early, is no reason to acknowledge what has not come.
func TestOnlyABatchIsGivenUp(t *testing.T) {
	t.Parallel()
	for body, want := range map[string]bayeux.RawJSON{
		"<h1>Back soon</h1>":            "0",
		`[{"channel":"/a","data":1},{"`: "0",
		"[]":                            "0",
		`[{"channel":"/a","data":NaN}]`: "1",
	} {
		testenv.Run(t, func(t *testing.T) {
			f := newFake(t)
			f.on("/meta/handshake", answering(`"successful":true,"clientId":"c1","ext":{"ack":true}`))
			f.on("/meta/connect", status(200, body))
			f.run(func(c *Config, _ *app) { c.Resume, c.Transports = true, []Transport{LongPolling} })
			pass(5 * time.Second)
			if got := f.message("/meta/connect", 1).Ext.Field("ack"); got != want {
				t.Errorf("after %s, batch %s is acknowledged, want %s", body, got, want)
			}
		})
	}
}

// slowConn reads a hundred bytes in a tenth of a second.
type slowConn struct{ net.Conn }

func (c slowConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p[:min(len(p), 100)])
	time.Sleep(time.Duration(n) * time.Millisecond)
	return n, err
}

// A batch is resent from its beginning, so one that takes longer than MaxNetworkDelay would never get through. Silence
// still breaks the connection.
func TestLongBatchOverASlowLine(t *testing.T) {
	t.Parallel()
	for _, via := range []Transport{WebSocket, LongPolling} {
		t.Run(string(via), func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				f := newFake(t)
				f.on("/meta/handshake", answering(`"successful":true,"clientId":"c1","ext":{"ack":true}`))
				f.on("/meta/connect", then(numbered(make([]int, 1000)...), endOfBatch(1)), then(numbered(1), silence), silence, silence, silence)
				a := f.run(func(c *Config, _ *app) {
					c.Resume, c.Transports = true, []Transport{via}
					c.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
						conn, err := f.ln.dial(ctx, network, address)
						return slowConn{conn}, err
					}
				})
				pass(time.Minute)
				if n := len(numbersHeard(a)); n < 1000 {
					t.Errorf("%d of 1000 messages came", n)
				}
				pass(time.Minute)
				if !slices.Contains(a.heard(), "break: "+ErrTimeout.Error()) {
					t.Error("the silent connection was kept")
				}
				a.stop()
				pass(time.Second) // for the last read
			})
		})
	}
}
