package comet_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/resume"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/test/memstore"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// A pattern's subscription misses nothing while overlapping ones come and go.
func FuzzDurableOverlap(f *testing.F) {
	for seed := range uint64(12) {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, seed uint64) {
		t.Parallel()
		testenv.Run(t, func(t *testing.T) {
			w := newWorld(t)
			rnd := rand.New(rand.NewPCG(seed, 1))
			coin := func() bool { return rnd.IntN(2) == 0 }
			a := w.comet(func(c *comet.Config) { c.MaxQueue = 4 + rnd.IntN(20) })
			u := w.user()
			if rnd.IntN(4) == 0 {
				u.ack = "0"
			}
			u.join(a, coin(), "/d/**")
			w.settle()
			for step := range 80 {
				name, action := []string{"/d/a", "/d/*"}[rnd.IntN(2)], rnd.IntN(14)
				switch action {
				case 0, 1, 2:
					a.publish([]string{"/d/a", "/d/b"}[rnd.IntN(2)], 1+rnd.IntN(8))
				case 3:
					u.unsubscribe(name)
				case 4, 5:
					u.unsubscribe(name)
					fallthrough
				case 6:
					u.subscribe(name)
				case 7:
					u.reconnect(coin())
				case 8:
					u.join(a, coin(), "/d/**")
				case 9:
					time.Sleep(time.Duration(rnd.IntN(25)) * time.Second)
				default:
					if u.socket != nil {
						u.readOne()
					} else {
						u.readAt(rnd.IntN(3))
					}
				}
				w.checkPromise(fmt.Sprintf("after step %d, action %d", step, action), false)
			}
			w.pass(3 * time.Second)
			w.checkPromise("at the end", true)
		})
	})
}

func TestDurableNewSubscriptionDoesNotOvertake(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.comet()
		u := w.user().join(a, true, "/d/*")
		w.settle()
		u.leave()
		want := a.publish("/d/x", 5)
		slow := slowPast{w.log.Conn()}
		u.join(w.comet(func(c *comet.Config) { c.Store, c.MaxQueue = slow, 4 }), true, "/d/*", "/d/x")
		w.settle()
		want = append(want, a.publish("/d/x", 2)...)
		time.Sleep(1500 * time.Millisecond) // the pattern has had its first page
		want = append(want, a.publish("/d/x", 1)...)
		w.pass(6 * time.Second)
		w.equal("messages", u.got, want)
	})
}

// slowPast takes a second for each page.
type slowPast struct{ *memstore.Conn }

func (s slowPast) Read(ctx context.Context, q store.Query) (store.Page, error) {
	time.Sleep(time.Second)
	return s.Conn.Read(ctx, q)
}

func TestDurableEndedSessionGetsNoFurtherPosition(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.comet()
		var want []int
		ending := false
		a.AddExtension(comet.Extension{Incoming: func(m *comet.Message) bool {
			if ending && m.Channel == bayeux.MetaConnect {
				ending = false
				m.From.Disconnect()
			}
			return true
		}})
		u := w.user().join(a, false, "/d/x")
		w.settle()
		want = a.publish("/d/x", 1) // in an answer that gets lost
		want = append(want, a.publish("/d/x", 2)...)
		ending = true
		u.reconnect(false)
		w.settle()
		u.join(a, false, "/d/x")
		w.settle()
		w.equal("messages and gaps", []any{u.got, u.gaps}, []any{want, "[]"})
	})
}

func TestDurableLastReplyPassesNoMessage(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.comet()
		u := w.user().join(a, false, "/d/x")
		w.pass(6 * time.Second) // the next reply may have positions
		var want []int
		session := a.Session(u.id)
		channel, _ := a.Channel("/d/x")
		session.OnRemoved(func(*comet.Session, comet.Cause) {
			want = []int{1}
			_ = channel.Publish(nil, 1)
			time.Sleep(time.Millisecond) // until it has been fanned out
		})
		session.Disconnect()
		w.settle()
		u.join(a, false, "/d/x")
		w.settle()
		w.equal("messages and gaps", []any{u.got, u.gaps}, []any{want, "[]"})
	})
}

// cutting is a full store under load: its oldest records go between any two questions.
type cutting struct {
	*memstore.Conn
	log *memstore.Log
}

func (c cutting) Seek(ctx context.Context, since time.Time) (uint64, error) {
	position, err := c.Conn.Seek(ctx, since)
	for range 3 {
		_, _ = c.Append(ctx, fmt.Sprint(rand.Uint64()), store.Record{Channel: "/d/load", Message: []byte(`{"channel":"/d/load","data":0}`)})
	}
	c.log.Expire(len(c.log.Records()) - 3)
	return position, err
}

func TestDurableReadingBackFromAStoreThatIsBeingCut(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.comet()
		a.publish("/d/load", 100)
		want := a.publish("/d/x", 2)
		u := w.user()
		u.tracker.SetSince("/d/x", time.Now().Add(-time.Hour))
		u.join(w.comet(func(c *comet.Config) { c.Store = cutting{w.log.Conn(), w.log} }), true, "/d/x")
		w.pass(3 * time.Second)
		w.equal("messages and gaps", []any{u.got, u.gaps}, []any{want, "[]"})
	})
}

// restorable is a store that can be replaced by its backup.
type restorable struct {
	*memstore.Conn
	backup   *memstore.Conn
	restored *atomic.Bool
}

func (r restorable) now() *memstore.Conn {
	if r.restored.Load() {
		return r.backup
	}
	return r.Conn
}

func (r restorable) Span(ctx context.Context) (store.Span, error) { return r.now().Span(ctx) }

func (r restorable) Append(ctx context.Context, key string, record store.Record) (uint64, error) {
	return r.now().Append(ctx, key, record)
}

func (r restorable) Follow(ctx context.Context, after uint64, deliver func(store.Record)) error {
	return r.now().Follow(ctx, after, deliver)
}

func TestDurableRestoredStoreIsAGap(t *testing.T) {
	overBoth(t, func(w *world, socket bool) {
		s := restorable{w.log.Conn(), memstore.New().Conn(), new(atomic.Bool)} // made at one instant, so the same log
		a := w.comet(func(c *comet.Config) { c.Store = s })
		u := w.user().join(a, socket, "/d/x")
		want := a.publish("/d/x", 3)
		w.settle()
		a.publish("/d/other", 3) // the cursor is now ahead of its client
		s.restored.Store(true)
		w.pass(3 * time.Second)
		if a.Session(u.id) == nil {
			u.join(a, socket, "/d/x")
		}
		w.settle()
		want = append(want, a.publish("/d/x", 2)...)
		w.settle()
		w.equal("messages and gaps", []any{u.got, u.gaps}, []any{want, "[{/d/x unknown}]"})
	})
}

// FuzzDurableExt puts any JSON into the ext of a subscribe, a connect and a publish. The comet answers, comes to rest,
// and another subscriber gets each message once.
func FuzzDurableExt(f *testing.F) {
	for _, value := range []string{
		`{}`, `null`, `[1]`, `{"/d/x":-2,"/d/*":-1}`, `{"/d/x":"17","/d/y":1e30,"":0}`, `{"/d/x/":{"position":0}}`,
		`{"/d/x":{"position":9007199254740991},"/d/*":{"position":9007199254740992}}`,
		`{"/d/x":{"position":946684800000001,"gap":"x","after":1},"/d/x":{"position":1}}`,
		`{"/d/*":{"seconds":9007199254740991},"/d/x":{"seconds":-1},"/plain":{"seconds":1}}`,
	} {
		f.Add(`{"`+resume.Ext+`":`+value+`}`, true)
		f.Add(`{"replay":`+value+`}`, false)
	}
	f.Add(`{"halley.resume":{"/d/x":{"position":9e15}},"halley.resume":{"/d/x":{"position":9007199254740991}}}`, false)
	f.Add(`"text"`, true)
	f.Fuzz(func(t *testing.T, ext string, socket bool) {
		publish := `{"channel":"/d/x","clientId":"%","data":0,"ext":` + ext + `}`
		_, bad := bayeux.JSON(bayeux.RawJSON(ext))
		if m, err := bayeux.Parse([]byte(publish)); bad != nil || err != nil || len(m) != 1 || strings.Contains(ext, "%") {
			t.Skip("the comet would not look at the ext")
		}
		t.Parallel()
		testenv.Run(t, func(t *testing.T) {
			w := newWorld(t)
			a := w.comet()
			other := w.user().join(a, true, "/d/x")
			w.settle()
			want := a.publish("/d/x", 2)
			u := w.plainUser().join(a, socket)
			u.send(`{"channel":"/meta/subscribe","clientId":"%","subscription":["/d/x","/d/*","/plain"],"ext":` + ext + `}`)
			u.send(`{"channel":"/meta/connect","clientId":"%","ext":` + ext + `}`)
			u.send(publish)
			want = slices.Concat(want, []int{0}, a.publish("/d/x", 1))
			w.settle()
			u.leave()
			w.pass(2 * time.Second)
			w.equal("the subscribe is answered", u.last(bayeux.MetaSubscribe).Channel, bayeux.MetaSubscribe)
			w.equal("the other's messages and gaps", []any{other.got, other.gaps}, []any{want, "[]"})
		})
	})
}

func TestDurableRepeatedNameIsLookedAtOnce(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.comet()
		w.user().join(a, true).send(`{"channel":"/meta/subscribe","clientId":"%","subscription":["/d/x","/d/x","/d/x/"],` +
			`"ext":{"halley.resume":{"/d/x":{"position":9007199254740991}}}}`)
		w.equal("gaps", a.count("gaps_total"), 1)
	})
}

func TestDurablePollerThatNamesNoPositionComesToRest(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.comet()
		u := w.user().join(a, false, "/d/x", "/d/busy")
		w.settle()
		u.tracker.Unsubscribe("/d/x") // the request is lost
		a.publish("/d/x", 1)
		for range 50 {
			a.publish("/d/busy", 1)
			u.readOne()
		}
		w.equal("the last connect", u.last(bayeux.MetaConnect).Error, bayeux.ErrorSessionUnknown)
		w.pass(time.Second)
	})
}

func TestDurablePollerWithManyLongNames(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.comet()
		u := w.user().join(a, false)
		var names []string
		for i := range 100 {
			names = append(names, fmt.Sprint("/d/", strings.Repeat("x", 900), i))
			u.subscribe(names[i])
		}
		w.settle()
		for _, name := range names {
			a.publish(name, 1)
		}
		w.pass(time.Second)
		last := a.publish(names[0], 1)
		w.settle()
		w.equal("how many, the last, and gaps", []any{len(u.got), u.got[len(u.got)-1:], u.gaps}, []any{101, last, "[]"})
	})
}

// CometD's Java client refuses an answer above 1 MiB, and would be sent the same one again.
func TestDurableCatchingUpInSmallAnswers(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.comet()
		u := w.user().join(a, false, "/d/x")
		w.settle()
		channel, _ := a.Channel("/d/x")
		for range 60 {
			w.must(channel.Publish(nil, strings.Repeat("x", 50<<10)))
		}
		u.reconnect(false)
		for total := 0; total < 60*50<<10; {
			size, before := 0, len(u.all)
			w.equal("an answer comes", u.readOne(), true)
			for _, m := range u.all[before:] {
				size += len(m.Data)
			}
			total += size
			if size > 600<<10 {
				w.Fatalf("an answer of %d bytes", size)
			}
		}
	})
}

func (u *user) subscribeSerial(name string, serial, position uint64) {
	var marks resume.Marks
	if position > 0 {
		marks.Add(name, resume.Mark{Position: position})
	}
	u.subscribeWith(name, fmt.Sprintf(`{%q:%s,%q:%d}`, resume.Ext, marks.JSON(), resume.SerialExt, serial))
	u.w.settle()
}

// broughtBy returns the messages of one cursor, and their positions.
func (u *user) broughtBy(name string, serial uint64) (data []bayeux.RawJSON, positions []uint64) {
	for _, m := range u.all {
		if mark := resume.ParseMark(m.ExtField(resume.Ext).Field(name)); m.Data != "" && mark.Serial == serial {
			data, positions = append(data, m.Data), append(positions, mark.Position)
		}
	}
	return data, positions
}

func TestSerials(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		r, u := w.comet(), w.user()
		u.tracker = nil
		check := func(what, name string, serial uint64, want ...int) {
			w.Helper()
			w.settle()
			got, _ := u.broughtBy(name, serial)
			w.equal(what, got, want)
		}
		u.join(r, true).subscribeSerial("/d/*", 1, 0)
		r.publish("/d/a", 3)
		w.settle()
		_, at := u.broughtBy("/d/*", 1)
		u.subscribeSerial("/d/a", 1, at[0])
		r.publish("/d/a", 1)
		check("the pattern", "/d/*", 1, 1, 2, 3, 4)
		check("a channel that came later", "/d/a", 1, 2, 3, 4)

		u.subscribeSerial("/d/a", 2, at[1])
		u.subscribeSerial("/d/a", 2, at[0])
		u.subscribeSerial("/d/a", 1, at[0])
		r.publish("/d/a", 1)
		check("the replaced cursor", "/d/a", 1, 2, 3, 4)
		check("the highest serial", "/d/a", 2, 3, 4, 5)

		u.all = nil
		u.dial(true)
		u.send(fmt.Sprintf(`{"channel":"/meta/connect","clientId":"%%","ext":{%q:{"/d/a":%[2]s,"/d/*":%[2]s}}}`,
			resume.Ext, fmt.Sprintf(`{"position":%d,"serial":1}`, at[2])))
		check("after a connect with its serial", "/d/*", 1, 4, 5)
		check("after a connect with another", "/d/a", 2, 3, 4, 5)
	})
}

// What the first cursor has queued behind a lost answer must not pass for the beginning of the second.
func TestResubscribeAfterALostAnswerLeavesNoHole(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		r, u := w.comet(), w.plainUser()
		u.join(r, true).subscribeSerial("/d/a", 1, 0)
		r.publish("/d/a", 1)
		w.settle()
		_, at := u.broughtBy("/d/a", 1)

		u.all = nil
		u.join(r, false)
		w.settle()
		u.subscribeSerial("/d/a", 1, at[0])
		r.publish("/d/a", 1)
		time.Sleep(time.Second)
		u.leave()
		r.publish("/d/a", 1)
		time.Sleep(time.Second)
		u.send(`{"channel":"/meta/unsubscribe","clientId":"%","subscription":"/d/a"}`)
		u.subscribeSerial("/d/a", 1, at[0])
		u.connect()
		for range 10 {
			u.readOne()
		}
		got, _ := u.broughtBy("/d/a", 1)
		w.equal("the first message", got[:min(1, len(got))], []int{2})
	})
}

func TestRepeatedPublishWithANonceIsKeptOnce(t *testing.T) {
	overBoth(t, func(w *world, socket bool) {
		r := w.comet()
		subscriber, publisher := w.user().join(r, true, "/d/a"), w.user().join(r, socket, "/d/b")
		for _, nonce := range []string{"x", "x", "y"} {
			publisher.send(`{"channel":"/d/a","clientId":"%","data":1,"id":"a","ext":{"halley.resume":{"nonce":"` + nonce + `"}}}`)
			w.settle()
		}
		w.equal("messages", subscriber.got, []int{1, 1})
	})
}

func TestRepeatedPublishOfFayeIsKeptOnce(t *testing.T) {
	overBoth(t, func(w *world, socket bool) {
		r := w.comet()
		subscriber := w.user().join(r, true, "/d/a")
		for _, types := range []string{`"in-process","eventsource",`, `"in-process","eventsource",`, ""} {
			u := w.user()
			u.at = r
			u.dial(socket)
			u.send(`{"channel":"/meta/handshake","supportedConnectionTypes":[` + types + `"websocket","long-polling"]}`)
			w.settle()
			for _, rest := range []string{`1,"id":"a"`, `1,"id":"a"`, `1,"id":"b"`, `2,"id":"b"`} {
				u.send(`{"channel":"/d/a","clientId":"%","data":` + rest + `}`)
				w.settle()
			}
			confirmed := slices.DeleteFunc(u.all, func(m bayeux.Message) bool { return m.Channel != "/d/a" || !m.Successful })
			w.equal("confirmed", len(confirmed), 4)
		}
		w.equal("from two of Faye's clients, and another", subscriber.got, []int{1, 1, 2, 1, 1, 2, 1, 1, 1, 2})
	})
}
