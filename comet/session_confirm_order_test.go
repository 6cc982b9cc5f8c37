package comet

import (
	"encoding/json"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet/internal/move"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/movewire"
)

// pushedTo returns a client without acknowledgements whose WebSocket has brought a message.
func (f *fixture) pushedTo() *wsClient {
	f.tb.Helper()
	c := f.ws().shake("/b")
	publish(f, f.connected(), "/b", 1)
	c.hears(1, 1)
	return c
}

func TestBalancersWordEndsOnlyASessionThatMayLackAMessage(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		begin    func(*fixture) (id string)
		wantCuts float64
	}{
		"a message":    {func(f *fixture) string { return f.pushedTo().id }, 1},
		"only replies": {func(f *fixture) string { return f.ws().shake("/b").id }, 0},
		"acknowledgements": {func(f *fixture) string {
			id := f.acking()
			publish(f, f.connected(), "/b", 1)
			mustHold(f.tb, f.askOnNewSocket(id, acked(1, `"timeout":0`)), `"data":1`)
			return id
		}, 0},
		"a dismissed client": {func(f *fixture) string {
			id := f.pushedTo().id
			s := f.session(id)
			s.mu.Lock()
			defer s.mu.Unlock()
			s.drain = drainDone
			return id
		}, 0},
		"a refused message": {func(f *fixture) string {
			id := f.pushedTo().id
			f.session(id).lowerSizeLimit(&largeMessage{channel: "/b", size: 1 << 20})
			return id
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				f := start(t, nil)
				var order fasthttp.RequestCtx
				order.Request.Header.Set(movewire.InTransitHeader, "1")
				(&mover{srv: f.Server}).serveOrder(&order, movewire.Request{Verb: movewire.End, ClientID: c.begin(f)})
				var result movewire.Result
				if err := json.Unmarshal(order.Response.Body(), &result); err != nil || result.Failed != movewire.Ended {
					t.Errorf("got the result %s, want one that spares the other comets", order.Response.Body())
				}
				if got := f.cutsBy("in_transit"); got != c.wantCuts {
					t.Errorf("%v sessions have ended, want %v", got, c.wantCuts)
				}
			})
		})
	}
}

func TestLossInTransitOfASessionThatMayBeElsewhereIsNotSettled(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		m := &mover{srv: f.Server}
		expect := func(what, id string, want bool) {
			t.Helper()
			if got := m.settleLossInTransit(id); got != want {
				t.Errorf("%s: settled: %t, want %t", what, got, want)
			}
		}
		ended := f.connected()
		f.post(ended, `[{"channel":"/meta/disconnect","clientId":"%"}]`)
		expect("a session that has ended here", ended, true)
		expect("another comet's session", strings.Replace(ended, string(f.cfg.Tag), "OTHERtag", 1), false)
		m.hasReleased.Store(true)
		expect("a session that may have left", ended, false)

		moving := f.session(f.pushedTo().id)
		moving.move.Store(new(move.Move))
		defer moving.move.Store(nil)
		expect("a session that is moving", moving.id, false)
	})
}

func TestClientIDAloneCannotReportALossWithStrictSettings(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, func(c *Config) { c.TrustClientSession, c.RequireHandshakePerConnection = false, true })
		c := f.ws().shake("/b")
		c.say(publishOnB)
		synctest.Wait()
		(&mover{srv: f.Server}).settleLossInTransit(c.id)
		if got := f.cutsBy("in_transit"); got != 0 {
			t.Errorf("%v sessions have ended, want 0", got)
		}
	})
}

func TestOnlyPlainMessagesAreLosable(t *testing.T) {
	t.Parallel()
	plain := newOutgoing("/b", []byte(`{"channel":"/b","data":1}`), 0)
	result := newOutgoing("/b", []byte(`{"channel":"/b","successful":true}`), 0)
	marked := newOutgoing("/b", plain.json, 0)
	marked.marked = true
	for name, c := range map[string]struct {
		frame *outgoing
		want  bool
	}{
		"a message":                 {plain, true},
		"a reply":                   {asOutgoing(&bayeux.Reply{Channel: bayeux.MetaConnect}), false},
		"a result":                  {result, false},
		"a message with a position": {marked, false},
	} {
		if got := c.frame.isLosable(); got != c.want {
			t.Errorf("%s is losable: %t, want %t", name, got, c.want)
		}
	}
}
