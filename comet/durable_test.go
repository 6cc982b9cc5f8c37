package comet_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/resume"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestDurableFailoverMissesNothing(t *testing.T) {
	overBoth(t, func(w *world, socket bool) {
		a, b := w.comet(), w.comet()
		u := w.user().join(a, socket, "/d/x", "/d/quiet", "/d/p/*")
		plain := w.plainUser().join(b, socket, "/d/x")
		w.settle()
		want := b.publish("/d/x", 3)
		w.settle()
		u.leave()
		want = append(want, a.publish("/d/x", 3)...)
		w.settle()
		w.equal("without the extension", plain.last("/d/x").Raw, `{"channel":"/d/x","data":6}`)
		want = slices.Concat(want, b.publish("/d/quiet", 1), b.publish("/d/p/q", 2))
		b.publish("/d/other", 1)
		u.join(b, socket, "/d/x", "/d/quiet", "/d/p/*")
		w.settle()
		want = append(want, a.publish("/d/x", 1)...)
		w.settle()
		w.equal("messages, doubles and gaps", []any{u.got, u.doubles, u.gaps}, []any{want, 0, "[]"})
		w.equal("caught up, and pages from the store", []any{b.count("caught_up_total"), w.log.Reads()}, []any{6, 0})
	})
}

func TestDurableBacklogNeverFillsTheQueue(t *testing.T) {
	overBoth(t, func(w *world, socket bool) {
		small := func(c *comet.Config) { c.MaxQueue = 10 }
		a := w.comet(small)
		u := w.user().join(a, socket, "/d/x", "/plain")
		w.settle()
		want := a.publish("/d/x", 100) // live, but faster than it reads
		w.settle()
		u.leave()
		want = append(want, a.publish("/d/x", 200)...)
		b := w.comet(small) // whose ring has none of them
		want = append(want, a.publish("/d/x", 50)...)
		u.join(b, socket, "/d/x")
		want = append(want, a.publish("/d/x", 50)...)
		w.settle()
		w.equal("messages, doubles and gaps", []any{u.got, u.doubles, u.gaps}, []any{want, 0, "[]"})
		w.equal("sessions cut", b.count("cuts_total"), 0)
		if w.log.Reads() == 0 {
			w.Error("nothing was read from the store")
		}
	})
}

func TestDurableLostAnswerIsSentAgain(t *testing.T) {
	overBoth(t, func(w *world, socket bool) {
		a := w.comet()
		u := w.user().join(a, socket, "/d/x")
		w.settle()
		session := u.id
		want := a.publish("/d/x", 2)
		w.settle()
		for _, next := range []bool{socket, !socket, socket} {
			want = append(want, a.publish("/d/x", 2)...)
			u.leave()
			want = append(want, a.publish("/d/x", 2)...)
			u.reconnect(next)
			w.settle()
			w.equal("messages, doubles and session", []any{u.got, u.doubles, u.id}, []any{want, 0, session})
		}
	})
}

func TestDurableQuietSubscriptionsDoNotExpire(t *testing.T) {
	overBoth(t, func(w *world, socket bool) {
		a := w.comet()
		u := w.user().join(a, socket, "/d/quiet")
		a.publish("/d/busy", 10)
		w.pass(25 * time.Second)
		w.log.Expire(0)
		u.leave()
		want := a.publish("/d/quiet", 1)
		u.join(w.comet(), socket, "/d/quiet")
		w.settle()
		w.equal("messages and gaps", []any{u.got, u.gaps}, []any{want, "[]"})
	})
}

// Each of this client's connects is answered early, so those replies must bring its position forward.
func TestDurableQuietSubscriptionsDoNotExpireBesidePlainMessages(t *testing.T) {
	overBoth(t, func(w *world, socket bool) {
		a := w.comet()
		u := w.user().join(a, socket, "/d/quiet", "/plain")
		a.publish("/d/busy", 10)
		w.settle()
		for range 25 {
			a.publish("/plain", 1)
			w.pass(time.Second)
		}
		w.log.Expire(0)
		u.leave()
		u.join(w.comet(), socket, "/d/quiet")
		w.settle()
		w.equal("gaps", u.gaps, "[]")
	})
}

func TestDurableGapsAreTold(t *testing.T) {
	for _, c := range []struct {
		name  string
		cause func(w *world, u *user) *reader
		want  resume.Reason
	}{
		{"too old", func(w *world, _ *user) *reader { w.log.Expire(1); return w.comet() }, resume.Expired},
		{"an earlier store", func(w *world, _ *user) *reader { w.log.Wipe(); return w.comet() }, resume.Expired},
		{"invented", func(w *world, u *user) *reader { u.tracker.SetPosition("/d/x", 1<<52); return w.comet() }, resume.Unknown},
		{"no position yet", func(w *world, u *user) *reader { u.tracker.SetPosition("/d/x", 0); return w.comet() }, resume.Unknown},
		{"not durable for a while", func(w *world, _ *user) *reader {
			w.comet(func(c *comet.Config) { c.DurableChannels = []string{"/e"} }).publish("/d/x", 1)
			return w.comet()
		}, resume.NotDurable},
		{"not durable here", func(w *world, _ *user) *reader {
			return w.comet(func(c *comet.Config) { c.DurableChannels = []string{"/e"} })
		}, resume.NotDurable},
		{"found out when the store is back", func(w *world, _ *user) *reader {
			w.log.Expire(1)
			w.log.SetDown(true)
			return w.comet()
		}, resume.Expired},
	} {
		t.Run(c.name, func(t *testing.T) {
			overBoth(t, func(w *world, socket bool) {
				a := w.comet()
				u := w.user().join(a, socket, "/d/x")
				w.settle()
				u.leave()
				a.publish("/d/x", 3)
				b := c.cause(w, u)
				u.join(b, socket, "/d/x")
				w.settle()
				w.equal("the subscribe succeeds", u.last(bayeux.MetaSubscribe).Successful, true)
				w.log.SetDown(false)
				w.pass(3 * time.Second)
				want := b.publish("/d/x", 2)
				w.settle()
				w.equal("messages, gaps and their count", []any{u.got, u.gaps, b.count("gaps_total")},
					[]any{want, []resume.Gap{{Subscription: "/d/x", Reason: c.want}}, 1})
			})
		})
	}
}

func TestDurableGapWithinASession(t *testing.T) {
	overBoth(t, func(w *world, socket bool) {
		a, b := w.comet(), w.comet()
		u := w.user().join(b, socket, "/d/x")
		salesforce := w.plainUser().join(b, socket)
		salesforce.subscribeWith("/d/x", `{"replay":{"/d/x":-1}}`)
		w.settle()
		b.store.SetCut(true)
		a.publish("/d/x", 3)
		w.log.Expire(1)
		w.pass(5 * time.Second)
		w.equal("store_up", b.count("store_up"), 0)
		b.store.SetCut(false)
		w.pass(3 * time.Second)
		want := a.publish("/d/x", 1)
		w.settle()
		w.equal("messages and gaps", []any{u.got, u.gaps}, []any{want, "[{/d/x expired}]"})
		w.equal("Salesforce's client", salesforce.last(bayeux.MetaConnect).Error, bayeux.ErrorSessionUnknown)
	})
}

func TestDurableClientAheadOfItsComet(t *testing.T) {
	overBoth(t, func(w *world, socket bool) {
		a, b := w.comet(), w.comet()
		b.store.SetLagging(true)
		u := w.user().join(a, socket, "/d/x")
		want := a.publish("/d/x", 3)
		w.settle()
		u.join(b, socket, "/d/x")
		want = append(want, a.publish("/d/x", 3)...)
		b.store.SetLagging(false)
		w.settle()
		w.equal("messages, doubles and gaps", []any{u.got, u.doubles, u.gaps}, []any{want, 0, "[]"})
	})
}

func TestDurableSubscribeWhileTheStoreIsAway(t *testing.T) {
	overBoth(t, func(w *world, socket bool) {
		a := w.comet()
		a.publish("/d/x", 1)
		time.Sleep(time.Minute)
		recent := a.publish("/d/x", 1)
		w.log.SetDown(true)
		time.Sleep(5 * time.Second)
		b := w.comet()
		b.store.SetCut(true)
		w.log.SetDown(false)
		now, back := w.user(), w.user()
		back.tracker.SetSince("/d/x", time.Now().Add(-30*time.Second))
		now.join(b, socket, "/d/x")
		back.join(b, socket, "/d/x")
		w.pass(time.Second)
		want := a.publish("/d/x", 2)
		b.store.SetCut(false)
		w.pass(3 * time.Second)
		w.equal("from now", []any{now.got, now.gaps}, []any{want, "[]"})
		w.equal("from 30 s ago", []any{back.got, back.gaps}, []any{slices.Concat(recent, want), "[]"})
	})
}

func TestDurablePublishWaitsForTheStoreAlone(t *testing.T) {
	overBoth(t, func(w *world, socket bool) {
		a := w.comet()
		u := w.user().join(a, socket, "/d/x", "/plain")
		w.settle()
		w.log.SetDown(true)
		u.send(`{"channel":"/d/x","clientId":"%","data":101,"id":"1"},{"channel":"/d/x","clientId":"%","data":102,"id":"2"}`)
		u.send(`{"channel":"/plain","clientId":"%","data":100}`)
		w.pass(5 * time.Second)
		w.equal("while the store is away", []any{u.got, u.last("/d/x").Raw}, []any{[]int{100}, ""})
		w.log.SetDown(false)
		w.settle()
		w.equal("when it is back", u.got, []int{100, 101, 102})

		outcome := func(id string) string {
			i := slices.IndexFunc(u.all, func(m bayeux.Message) bool { return m.ID == id })
			return fmt.Sprint(u.all[i].Successful, u.all[i].Error)
		}
		w.equal("its replies", []string{outcome("1"), outcome("2")}, "[true true]")
		w.log.SetDown(true)
		u.send(`{"channel":"/d/x","clientId":"%","data":103,"id":"3"},{"channel":"/d/x","clientId":"%","data":104,"id":"4"}`)
		w.pass(8 * time.Second)
		w.equal("after 8 s", []string{outcome("3"), outcome("4")}, "[false504::store_timeout false503::not_kept]")
		var kept []string
		for _, s := range a.AllSessions() {
			for _, r := range s.Refusals() {
				kept = append(kept, r.Channel, string(r.Error))
			}
		}
		w.equal("the session's refusals", kept, "[/d/x 504::store_timeout /d/x 503::not_kept]")
		w.log.SetDown(false)
		w.log.SetFull(true)
		channel, _ := a.Channel("/d/x")
		if err := channel.Publish(nil, 105); !errors.Is(err, bayeux.ErrorNotKept) {
			w.Errorf("into a full store: %v", err)
		}
		w.settle()
		w.equal("nothing else is delivered", []any{u.got, a.count("appends_total")}, []any{[]int{100, 101, 102}, 5})
	})
}

func TestDurableAppendsThatWaitAreBounded(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		u := w.user().join(w.comet(func(c *comet.Config) { c.MaxQueue = 2 }), true)
		w.log.SetDown(true)
		for i := range 3 {
			u.send(fmt.Sprintf(`{"channel":"/d/x","clientId":"%%","data":1,"id":"%d"}`, i))
		}
		w.settle()
		w.equal("the third", u.last("/d/x").Raw, `{"id":"2","channel":"/d/x","successful":false,"error":"503::not_kept"}`)
		w.log.SetDown(false)
		w.settle()
		w.equal("kept", len(w.log.Records()), 2)
	})
}

func TestDurableCallbacks(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		a, b := w.comet(), w.comet()
		var seen []string
		for _, r := range []*reader{a, b} {
			channel, _ := r.Channel("/d/x")
			channel.AddListener(func(m *comet.Message) bool {
				seen = append(seen, fmt.Sprint(r.host.Name(), " ", m.Data, " ", m.Forwarded))
				return r == a && m.Data != "0"
			})
			r.AddExtension(comet.Extension{Outgoing: func(_ *comet.Session, m *comet.Message) bool {
				m.Set("data", m.Data+"0")
				return true
			}})
		}
		u := w.user().join(b, true, "/d/x")
		w.settle()
		channel, _ := a.Channel("/d/x")
		if err := channel.Publish(nil, 0); !errors.Is(err, comet.ErrDeleted) {
			w.Errorf("deleted by a listener: %v", err)
		}
		a.publish("/d/x", 1)
		w.settle()
		w.equal("listeners, and the message", []any{seen, u.got}, "[[comet0 0 false comet0 1 false comet1 10 true] [10]]")

		u.leave()
		a.publish("/d/x", 2)
		u.join(a, true)
		a.Session(u.id).AddExtension(comet.Extension{Outgoing: func(_ *comet.Session, m *comet.Message) bool {
			m.Set("data", m.Data+"7")
			return m.Data != "207"
		}})
		u.subscribe("/d/x")
		a.publish("/d/x", 1)
		w.settle()
		w.equal("through the session's extension, caught up and live", u.got, []int{10, 307, 407})
	})
}

func TestDurableListenerNeedsNoSubscriber(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		a, b := w.comet(), w.comet()
		var seen []string
		channel, _ := b.Channel("/d/x")
		channel.AddListener(func(m *comet.Message) bool {
			seen = append(seen, fmt.Sprint(m.Data))
			return true
		})
		w.settle()
		a.publish("/d/x", 1)
		w.settle()
		w.equal("what the other comet's listener has seen", seen, "[1]")
	})
}

func TestDurablePublisherCanBeLeftOut(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.comet(func(c *comet.Config) { c.BroadcastToPublisher = false })
		u, plain := w.user().join(a, true, "/d/x"), w.plainUser().join(a, true, "/d/x")
		u.send(`{"channel":"/d/x","clientId":"%","data":1}`)
		plain.send(`{"channel":"/d/x","clientId":"%","data":2}`)
		w.settle()
		w.equal("each has the other's", []any{u.got, plain.got}, "[[2] [1]]")
		if r := w.log.Records()[0]; strings.Contains(r.Origin+string(r.Message), u.id) {
			w.Errorf("the store has a clientId: %+v", r)
		}
	})
}

func TestDurablePublisherCannotForgePositions(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.comet()
		u := w.user().join(a, true, "/**")
		for _, channel := range []string{"/plain", "/d/x"} {
			u.send(`{"channel":"` + channel + `","clientId":"%","data":7,"ext":{"halley\u002eresume":{"/**":{"position":9007199254740991}}}}`)
		}
		a.publish("/d/x", 1)
		w.settle()
		w.equal("messages", u.got, []int{7, 7, 1})
	})
}

func TestDurableMessageTooLargeIsAGap(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		u := w.user()
		u.at = w.comet()
		u.dial(true)
		u.send(`{"channel":"/meta/handshake","ext":{"halley.maxMessageSize":500}}`)
		w.settle()
		u.subscribe("/d/x")
		u.send(`{"channel":"/d/x","clientId":"%","data":"` + strings.Repeat("x", 500) + `"}`)
		want := u.at.publish("/d/x", 1)
		w.settle()
		w.equal("messages and gaps", []any{u.got, u.gaps}, []any{want, "[{/d/x too_large}]"})
	})
}

func TestDurableSettings(t *testing.T) {
	for channel, want := range map[string]string{"/d/**": "no store", "/service/x": "broadcast", "/a/**/b": "broadcast", "/seti/x": "broadcast"} {
		cfg := comet.DefaultConfig()
		cfg.Name, cfg.DurableChannels = "a", []string{channel}
		if _, err := comet.New(cfg); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", channel, err)
		}
	}
}

// FuzzDurablePromise plays a seeded schedule of publishes, lost and overtaking answers, broken sockets, moves between
// comets and faults of the store. After each step, what a client has of a channel is the beginning of what the log has.
// At the end it is all of it.
func FuzzDurablePromise(f *testing.F) {
	for seed := range uint64(16) {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, seed uint64) {
		t.Parallel()
		testenv.Run(t, func(t *testing.T) { playSchedule(newWorld(t), rand.New(rand.NewPCG(seed, 0))) })
	})
}

func playSchedule(w *world, rnd *rand.Rand) {
	channels := []string{"/d/a", "/d/b", "/d/b/c"}
	subscriptions := [][]string{{"/d/**"}, {"/d/a", "/d/b", "/d/b/*"}, {"/d/a", "/d/*", "/**"}}
	small := func(c *comet.Config) { c.MaxQueue, c.MetaConnectDeliverOnly = 4+rnd.IntN(40), rnd.IntN(5) == 0 }
	coin := func() bool { return rnd.IntN(2) == 0 }
	writer := w.comet()
	w.comet(small)
	w.comet(small)
	for _, names := range subscriptions {
		u := w.user()
		if rnd.IntN(4) == 0 {
			u.ack = "0"
		}
		u.join(w.comets[1], coin(), names...)
	}
	w.settle()
	for step := range 120 {
		i, r := rnd.IntN(len(w.users)), w.comets[1+rnd.IntN(len(w.comets)-1)]
		u, action := w.users[i], rnd.IntN(20)
		switch action {
		case 0, 1, 2, 3, 4:
			writer.publish(channels[rnd.IntN(len(channels))], 1+rnd.IntN(6))
		case 5, 6: // a subscribe may be lost with its connection, and is repeated
			u.reconnect(coin())
			fallthrough
		case 7:
			for _, name := range subscriptions[i] {
				u.subscribe(name)
			}
		case 8:
			u.join(r, coin())
			for _, j := range rnd.Perm(len(subscriptions[i])) {
				u.subscribe(subscriptions[i][j])
				u.readOne()
			}
		case 9:
			r.store.SetLagging(coin())
		case 10:
			r.store.SetCut(coin())
		case 11:
			time.Sleep(time.Duration(rnd.IntN(25)) * time.Second)
		case 12:
			if len(w.comets) < 5 {
				w.comet(small)
			}
		default:
			for range 1 + rnd.IntN(5) {
				if u.socket != nil {
					u.readOne()
				} else {
					u.readAt(rnd.IntN(2))
				}
			}
		}
		w.checkPromise(fmt.Sprintf("after step %d, action %d of user %d", step, action, i), false)
	}
	for _, r := range w.comets {
		r.store.SetCut(false)
		r.store.SetLagging(false)
	}
	w.pass(5 * time.Second)
	for i, u := range w.users {
		mayHaveAskedTooOften := u.ack != "" && u.at.count("cuts_total", "repeated_batch") > 0
		if mayHaveAskedTooOften && u.last(bayeux.MetaConnect).Error != "" {
			u.join(u.at, coin(), subscriptions[i]...)
			w.pass(5 * time.Second)
		}
	}
	w.checkPromise("at the end", true)
}
