package comet_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestReplayIDs(t *testing.T) {
	overBoth(t, func(w *world, socket bool) {
		a := w.comet()
		a.publish("/d/x", 2)
		a.publish("/d/y", 1)
		first := w.log.Records()[0].Position
		for _, c := range []struct{ subscription, ids, want string }{
			{"/d/x", `{"/d/x":-2}`, "[1 2]"},
			{"/d/x", fmt.Sprintf(`{"/d/y":-2,"/d/x":%d}`, first), "[2]"},
			{"/d/x", `{"/d/x":-1}`, "[]"},
			{"/d/x", `{"/d/x":null}`, "[]"},
			{"/d/x", `{"/d/y":-2}`, "[]"},
			{"/d/*", fmt.Sprintf(`{"/d/*":-1,"/d/x":%d,"/e":%d}`, first, first+2), "[2 3]"},
			{"/plain", `{"/plain":-2}`, "[]"},
		} {
			u := w.plainUser().join(a, socket)
			u.subscribeWith(c.subscription, `{"replay":`+c.ids+`}`)
			w.settle()
			var got []bayeux.RawJSON
			for _, m := range u.all {
				if m.Data != "" {
					got = append(got, m.Data.Field("payload"))
				}
			}
			w.equal(c.ids, []any{u.last(bayeux.MetaSubscribe).Successful, got}, []any{true, c.want})
			w.equal("the offer", u.last(bayeux.MetaHandshake).ExtField("replay"), "true")
		}
		for id, channel := range map[int64]string{int64(first) - 2: "/d/x", int64(first) + 3: "/d/x", -3: "/d/x", int64(first): "/plain"} {
			u := w.plainUser().join(a, socket)
			u.subscribeWith(channel, fmt.Sprintf(`{"replay":{%q:%d}}`, channel, id))
			w.settle()
			w.equal("the error", u.last(bayeux.MetaSubscribe).Error, fmt.Sprintf("400::The replayId {%d} you provided was invalid.  "+
				"Please provide a valid ID, -2 to replay all events, or -1 to replay only new events.", id))
		}
	})
}

func TestReplayEvent(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		u := w.plainUser().join(w.comet(), true)
		u.subscribeWith("/d/x", `{"replay":{}}`)
		channel, _ := u.at.Channel("/d/x")
		for data, want := range map[bayeux.RawJSON]string{
			`{"a":1}`:                           `{"a":1,"event":{%s}}`,
			`{"event":{"type":1,"replayId":2}}`: `{"event":{"type":1,%s}}`,
			`{"event":"click"}`:                 `{"payload":{"event":"click"},"event":{%s}}`,
			`"text"`:                            `{"payload":"text","event":{%s}}`,
		} {
			w.must(channel.Publish(nil, data))
			w.settle()
			records := w.log.Records()
			event := fmt.Sprintf(`"createdDate":"2000-01-01T00:00:00.000Z","replayId":%d`, records[len(records)-1].Position)
			w.equal(string(data), u.last("/d/x").Data, fmt.Sprintf(want, event))
		}
	})
}

// Salesforce's extension names its ids only in a subscribe, so it needs a new session to get what was lost.
func TestReplaySessionEndsIfSomethingMayBeLost(t *testing.T) {
	const again, urgent = `"id":"7"`, `"advice":{"timeout":0}` // how Faye's and CometD's clients try again
	for name, c := range map[string]struct {
		socket, lost bool
		retry        string
	}{
		"a socket with a message":   {true, true, `"id":"8"`},
		"a quiet socket":            {true, false, urgent},
		"Faye's lost answer":        {false, true, again},
		"CometD's lost answer":      {false, true, urgent},
		"Faye's lost, empty answer": {false, false, again},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				w := newWorld(t)
				a := w.comet()
				u := w.plainUser().join(a, c.socket)
				connect := func(with string) { u.send(`{"channel":"/meta/connect","clientId":"%",` + with + `}`) }
				u.subscribeWith("/d/x", `{"replay":{}}`)
				a.publish("/d/x", 1)
				w.pass(time.Minute) // a connect follows the message
				connect(again)
				if c.lost {
					a.publish("/d/x", 1)
				} else {
					time.Sleep(time.Minute)
				}
				u.leave()
				a.publish("/d/x", 1)
				u.dial(c.socket)
				connect(c.retry)
				w.settle()
				want := []any{"2", ""}
				if c.lost {
					want = []any{"1", bayeux.ErrorSessionUnknown} // and nothing that would move its id past the hole
				}
				w.equal("the last message and connect", []any{u.last("/d/x").Data.Field("payload"), u.last(bayeux.MetaConnect).Error}, want)
			})
		})
	}
}
