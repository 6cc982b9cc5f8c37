package comet_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/store/pack"
)

// joinAsking begins a session that asks for senders.
func (u *user) joinAsking(r *reader, socket bool) *user {
	u.at = r
	u.dial(socket)
	u.send(`{"channel":"/meta/handshake","ext":{"halley.session":{}}}`)
	u.readOne()
	return u
}

// senders returns the ext of each message with data, as far as it names a user.
func (u *user) senders() (users []bayeux.RawJSON) {
	for _, m := range u.all {
		if m.Data != "" {
			users = append(users, m.Data+":"+m.ExtField(bayeux.ExtUser))
		}
	}
	return users
}

// annOnOdd names Ann as the sender of the data 1 and 3.
var annOnOdd = comet.Extension{Incoming: func(m *comet.Message) bool {
	if m.Data == "1" || m.Data == "3" {
		m.SetSender(`A"nn`)
	}
	return true
}}

func TestSenderReachesOnlySessionsThatAsk(t *testing.T) {
	overBoth(t, func(w *world, socket bool) {
		r := w.comet()
		r.AddExtension(annOnOdd)
		extended := false
		r.AddExtension(comet.Extension{Incoming: func(m *comet.Message) bool {
			if extended && m.Channel == bayeux.MetaHandshake {
				m.From.AddExtension(comet.Extension{Outgoing: func(*comet.Session, *comet.Message) bool { return true }})
			}
			return true
		}})
		var asking, others []*user
		for _, extended = range []bool{false, true} {
			asking = append(asking, w.user().joinAsking(r, socket), w.plainUser().joinAsking(r, socket))
			others = append(others, w.user().join(r, socket), w.plainUser().join(r, socket))
		}
		for _, u := range w.users {
			u.subscribe("/plain")
			u.subscribe("/d/a")
		}
		w.settle()
		publisher := w.plainUser().join(r, socket)
		for i, channel := range []string{"/plain", "/plain", "/d/a", "/d/a"} {
			publisher.send(`{"channel":"` + channel + `","clientId":"%","data":` + "1234"[i:i+1] + `,"ext":{"halley.user":"forged"}}`)
			w.settle()
		}
		for _, u := range asking {
			w.equal("senders are verified", u.last(bayeux.MetaHandshake).ExtField(bayeux.ExtSession).Field("senders"), true)
			w.equal("what a session that asks gets", u.senders(), `[1:"A\"nn" 2: 3:"A\"nn" 4:]`)
		}
		for _, u := range others {
			w.equal("what another gets", u.senders(), "[1: 2: 3: 4:]")
		}
	})
}

func TestSenderStaysInHistory(t *testing.T) {
	overBoth(t, func(w *world, socket bool) {
		first := w.comet()
		first.AddExtension(annOnOdd)
		publisher := w.plainUser().join(first, socket)
		publisher.send(`{"channel":"/d/a","clientId":"%","data":1}`)
		w.settle()
		// A released comet keeps whatever ext it is given.
		forged := store.Record{Channel: "/d/a", Message: []byte(`{"channel":"/d/a","data":2,"ext":{"halley.user":"forged"}}`)}
		_, err := first.store.Append(w.Context(), "key", forged)
		w.must(err)

		u := w.user().joinAsking(w.comet(), socket)
		u.tracker.Subscribe("/d/a")
		u.subscribeWith("/d/a", `{"halley.resume":{"/d/a":{"last":2}}}`)
		w.settle()
		w.equal("the last two", u.senders(), `[1:"A\"nn" 2:]`)

		u.send(`{"channel":"/meta/history","clientId":"%","subscription":"/d/a","ext":{"halley.history":{"limit":2}}}`)
		w.settle()
		var page struct{ Messages []struct{ User string } }
		w.must(json.Unmarshal([]byte(u.last(bayeux.MetaHistory).ExtField("halley.history")), &page))
		w.equal("the page", page.Messages, `[{A"nn} {}]`)
	})
}

// attributeLogins allows everything, and takes a session's user from its attribute.
type attributeLogins struct{ comet.DefaultPolicy }

func (attributeLogins) Identify(s *comet.Session) (string, time.Time) {
	user, _ := s.Attribute("user").(string)
	return user, time.Time{}
}

func TestAuthorIsStoredAndNotShown(t *testing.T) {
	overBoth(t, func(w *world, socket bool) {
		r := w.comet(func(c *comet.Config) { c.BroadcastToPublisher = false })
		r.SetPolicy(attributeLogins{})
		r.AddExtension(annOnOdd)
		reader, bob, anonymous := w.user().joinAsking(w.comet(), socket), w.user().join(r, socket, "/d/a"), w.user().join(r, socket)
		reader.subscribe("/d/a")
		session, local := r.Session(bob.id), r.NewLocalSession()
		session.SetAttribute("user", "bob")
		w.must(local.Handshake(""))
		local.Session().SetAttribute("user", "bob")
		channel, err := r.Channel("/d/a")
		w.must(err)
		w.settle()

		bob.send(`{"channel":"/d/a","clientId":"%","data":1}`) // with another sender
		w.settle()
		bob.send(`{"channel":"/d/a","clientId":"%","data":2}`)
		w.settle()
		w.must(channel.Publish(session, 4))
		w.must(local.Publish("/d/a", 5))
		anonymous.send(`{"channel":"/d/a","clientId":"%","data":6}`)
		w.settle()

		var isBobs []bool
		for _, record := range w.log.Records() {
			isBobs = append(isBobs, strings.HasSuffix(record.Origin, pack.AuthorMark("bob")))
		}
		w.equal("which records have Bob's mark", isBobs, "[true true true true false]")
		w.equal("what a reader is told", reader.senders(), `[1:"A\"nn" 2: 4: 5: 6:]`)
		w.equal("what Bob gets back", bob.got, "[5 6]")
	})
}
