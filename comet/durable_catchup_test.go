package comet_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fasthttp/websocket"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/test/memnet"
	"github.com/halleycomet/halley/internal/test/memstore"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// gatedPast holds back each page until open is closed, and has a token in begun for each that was asked for.
type gatedPast struct {
	*memstore.Conn
	begun, open chan struct{}
}

func (g gatedPast) Read(ctx context.Context, q store.Query) (store.Page, error) {
	g.begun <- struct{}{}
	select {
	case <-g.open:
	case <-ctx.Done():
	}
	return g.Conn.Read(ctx, q)
}

func TestDurableFewClientsReadTheStoreAtATime(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		want := w.comet().publish("/d/x", 3)
		gated := gatedPast{w.log.Conn(), make(chan struct{}, 100), make(chan struct{})}
		b := w.comet(func(c *comet.Config) { c.Store = gated })
		for range 10 {
			u := w.user()
			u.tracker.SetSince("/d/x", time.Now().Add(-time.Hour))
			u.join(b, true, "/d/x")
		}
		w.settle()
		w.equal("pages asked for", len(gated.begun), 4)
		close(gated.open)
		w.settle()
		for _, u := range w.users {
			w.equal("messages", u.got, want)
		}
	})
}

// The queue has room for the whole backlog, but memory must not grow with it.
func TestDurableBacklogIsQueuedAsItIsRead(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.comet()
		want := a.publish("/d/x", 2000)
		u := w.user()
		u.tracker.SetSince("/d/x", time.Now().Add(-time.Hour))
		u.join(a, false, "/d/x")
		if n := a.count("caught_up_total"); n == 0 || n > 2*512 {
			w.Errorf("%v messages are in one unread answer and the queue", n)
		}
		w.settle()
		w.equal("messages", u.got, want)
	})
}

func TestDurableMessagesLeaveRoomForPlainOnes(t *testing.T) {
	for name, limit := range map[string]func(*comet.Config){
		"messages": func(c *comet.Config) { c.MaxQueue = 10 },
		"bytes":    func(c *comet.Config) { c.MaxQueueBytes, c.MaxMessageSize = 1024, 1024 },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				w := newWorld(t)
				a := w.comet(limit)
				u := w.user().join(a, false, "/d/x", "/plain")
				w.settle()
				a.publish("/d/x", 1) // ends the connect
				a.publish("/d/x", 30)
				a.publish("/plain", 5)
				w.settle()
				w.equal("messages, and sessions cut", []any{len(u.got), a.count("cuts_total")}, []any{36, 0})
			})
		})
	}
}

func TestDurableAppendsThatWaitAreBoundedInBytes(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		u := w.user().join(w.comet(func(c *comet.Config) { c.MaxQueueBytes, c.MaxMessageSize = 8000, 8000 }), true)
		w.log.SetDown(true)
		for range 3 {
			u.send(`{"channel":"/d/x","clientId":"%","data":"` + strings.Repeat("x", 4000) + `"}`)
		}
		w.settle()
		w.equal("the third", u.last("/d/x").Error, bayeux.ErrorNotKept)
		w.log.SetDown(false)
		w.settle()
		w.equal("kept", len(w.log.Records()), 2)
	})
}

// A client with the ack extension that has refused a message gets its connect replies after only a part of its queue.
func TestDurableConnectReplyPassesNoWaitingMessage(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		a, u := w.comet(func(c *comet.Config) { c.FullQueue = comet.FullQueueDrop }), w.user()
		u.ack = "0"
		u.join(a, true, "/d/x", "/plain")
		w.settle()
		large, _ := a.Channel("/plain")
		w.must(large.Publish(nil, strings.Repeat("x", 2000)))
		synctest.Wait()
		w.must(u.socket.WriteMessage(websocket.CloseMessage, websocket.FormatCloseMessage(websocket.CloseMessageTooBig, "")))
		synctest.Wait()
		u.reconnect(true)
		w.settle()
		want := a.publish("/d/x", 1) // ends the connect
		w.sent = 1000                // longer than any that it has acknowledged
		want = append(want, a.publish("/d/x", 5)...)
		time.Sleep(6 * time.Second) // the next reply may have positions
		for len(u.got) < 2 || u.all[len(u.all)-1].Channel != bayeux.MetaConnect {
			w.equal("there is more to read", u.readOne(), true)
		}
		w.equal("some still wait", len(u.got) < len(want), true)
		u.join(a, true, "/d/x")
		w.settle()
		w.equal("messages and gaps", []any{u.got, u.gaps}, []any{want, "[]"})
	})
}

// What the old socket's writer gives back lies after the messages that were lost in its buffer.
func TestDurableLeavingABlockedSocketLosesNothing(t *testing.T) {
	overBoth(t, func(w *world, socket bool) {
		a := w.comet()
		u := w.user().join(a, true, "/d/x")
		w.settle()
		u.leave()
		deaf, _, err := (&websocket.Dialer{NetDialContext: u.host.DialContext}).Dial("ws://"+a.host.Addr(80)+"/cometd", nil)
		w.must(err)
		defer deaf.Close()
		u.socket = deaf
		u.connect()
		u.socket = nil // so that it stays open
		channel, _ := a.Channel("/d/x")
		var want []int
		for range 8 {
			w.must(channel.Publish(nil, strings.Repeat("x", memnet.BufferSize/5)))
			want = append(want, a.publish("/d/x", 1)...)
		}
		u.reconnect(socket)
		w.pass(time.Second)
		deaf.Close()
		w.pass(25 * time.Second)
		w.equal("messages and gaps", []any{u.got, u.gaps}, []any{want, "[]"})
	})
}

// Other comets forward nothing to one that reads the store, however long its first question takes.
func TestDurableSubscriberBeforeTheStoresFirstAnswer(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		a, slow := w.comet(), w.log.Conn()
		slow.SetCut(true)
		u := w.plainUser().join(w.comet(func(c *comet.Config) { c.Store = slow }), true, "/d/x")
		w.pass(time.Second)
		want := a.publish("/d/x", 2)
		slow.SetCut(false)
		w.settle()
		w.equal("messages", u.got, want)
	})
}

func TestDurableRulesGuardTheStore(t *testing.T) {
	overBoth(t, func(w *world, socket bool) {
		a := w.comet()
		channel, err := a.Channel("/d/x")
		w.must(err)
		a.publish("/d/x", 2)
		channel.AddAuthorizer(comet.GrantTo(0))
		for _, ext := range []string{`{"replay":{"/d/x":-2}}`, `{"halley.resume":{"/d/x":{"seconds":60}}}`} {
			u := w.plainUser().join(a, socket)
			u.subscribeWith("/d/x", ext)
			u.send(`{"channel":"/d/x","clientId":"%","data":9}`)
			w.settle()
			got := fmt.Sprintf("%.3s %.3s", u.last(bayeux.MetaSubscribe).Error, u.last("/d/x").Error)
			w.equal("errors, caught up and kept", []any{got, a.count("caught_up_total"), len(w.log.Records())}, "[403 403 0 2]")
		}
	})
}

func TestDurableGapIsLogged(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		core, logs := observer.New(zap.WarnLevel)
		u := w.user()
		u.tracker.SetPosition("/d/x", 1<<52)
		u.join(w.comet(func(c *comet.Config) { c.Log = zap.New(core) }), true, "/d/x")
		lines := logs.FilterField(zap.String("subscription", "/d/x")).FilterField(zap.String("reason", "unknown"))
		w.equal("lines", lines.Len(), 1)
	})
}

func TestEachDurableGapOfAMomentIsLogged(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		core, logs := observer.New(zap.WarnLevel)
		a := w.comet(func(c *comet.Config) { c.Log = zap.New(core) })
		for range 3 {
			u := w.user()
			u.tracker.SetPosition("/d/x", 1<<52)
			u.join(a, true, "/d/x")
		}
		w.equal("lines", logs.FilterField(zap.String("subscription", "/d/x")).FilterFieldKey("session").Len(), 3)
	})
}

func TestDurableChannelsAreOffByDefault(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		u := w.user().join(w.comet(func(c *comet.Config) { c.DurableChannels, c.Store = nil, nil }), true, "/d/x")
		u.at.publish("/d/x", 1)
		w.settle()
		w.equal("the offer, the subscribe's ext and the message",
			[]any{u.last(bayeux.MetaHandshake).ExtField("replay"), u.last(bayeux.MetaSubscribe).Ext, u.last("/d/x").Raw},
			[]any{"", "", `{"channel":"/d/x","data":1}`})
	})
}

// damagedPast has lost the record at a position.
type damagedPast struct {
	*memstore.Conn
	lost uint64
}

func (d damagedPast) Read(ctx context.Context, q store.Query) (store.Page, error) {
	if q.After == d.lost-1 {
		return store.Page{}, &store.LostError{Through: d.lost}
	}
	page, err := d.Conn.Read(ctx, q)
	if q.After < d.lost {
		page.Through = min(page.Through, d.lost-1)
		page.Records = slices.DeleteFunc(page.Records, func(r store.Record) bool { return r.Position >= d.lost })
	}
	return page, err
}

// cometWithout starts a comet whose store has lost the record with this index.
func (w *world) cometWithout(index int) (r *reader, lost uint64) {
	lost = w.log.Records()[index].Position
	return w.comet(func(c *comet.Config) { c.Store = damagedPast{w.log.Conn(), lost} }), lost
}

func TestDurableClientGetsBothSidesOfAHole(t *testing.T) {
	overBoth(t, func(w *world, socket bool) {
		a := w.comet()
		u := w.user().join(a, socket, "/d/x")
		w.settle()
		u.leave()
		a.publish("/d/x", 5)
		b, _ := w.cometWithout(2)
		u.join(b, socket, "/d/x")
		w.settle()
		w.equal("messages, and the number of gaps", []any{u.got, len(u.gaps)}, "[[1 2 4 5] 1]")
	})
}

func TestHistoryTellsOfAHole(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.comet().publish("/d/x", 3)
		b, _ := w.cometWithout(0)
		var after uint64
		for _, want := range []string{"[0  true]", "[0 expired false]", "[2  false]"} {
			h, err := b.History(context.Background(), "/d/x", after, 10)
			w.must(err)
			w.equal("records, gap and more", []any{len(h.Records), h.Gap, h.More}, want)
			after = h.Through
		}
	})
}

// Otherwise a reader that starts again after each gap would never reach the newer messages.
func TestHistoryFromTheOldestPassesAHoleBeforeUnstoredMessages(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.comet()
		a.publish("/d/x", 3)
		w.comet(func(c *comet.Config) { c.DurableChannels = []string{"/other"} }).publish("/d/x", 1)
		w.pass(5 * time.Second)
		a.publish("/d/x", 1)
		b, _ := w.cometWithout(0)
		var after uint64
		for _, want := range []string{"[0 ]", "[0 expired]", "[3 ]"} {
			h, err := b.History(w.Context(), "/d/x", after, 10)
			w.must(err)
			w.equal("records and gap", []any{len(h.Records), h.Gap}, want)
			after = h.Through
		}
	})
}

// The hole ends the first session. The next one must not run into it again.
func TestReplayIsRefusedBeforeAHole(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.comet().publish("/d/x", 3)
		b, lost := w.cometWithout(1)
		subscribe := func(id any) *user {
			u := w.plainUser().join(b, true)
			u.subscribeWith("/d/x", fmt.Sprintf(`{"replay":{"/d/x":%d}}`, id))
			w.settle()
			return u
		}
		subscribe(lost - 1)
		w.equal("refused", strings.HasPrefix(fmt.Sprint(subscribe(lost-1).last(bayeux.MetaSubscribe).Error), "400::"), true)
		w.equal("all that is kept", subscribe(-2).last("/d/x").Data.Field("payload"), "3")
	})
}

// renamedLog gives the log a new ID on demand, as a restore does.
type renamedLog struct {
	*memstore.Conn
	isRenamed *atomic.Bool
}

func (l renamedLog) Span(ctx context.Context) (store.Span, error) {
	span, err := l.Conn.Span(ctx)
	if l.isRenamed.Load() {
		span.Log = "restored"
	}
	return span, err
}

func TestDurableHistoryWaitsUntilTheCometKnowsOfARestore(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		log := renamedLog{w.log.Conn(), new(atomic.Bool)}
		a := w.comet(func(c *comet.Config) { c.Store = log })
		a.publish("/d/x", 2)
		first := w.log.Records()[0].Position
		log.isRenamed.Store(true)
		if page, err := a.History(t.Context(), "/d/x", first, 10); err == nil {
			t.Errorf("got %+v from a log whose coverage the comet has not read", page)
		}
		w.pass(2 * time.Second)
		page, err := a.History(t.Context(), "/d/x", first, 10)
		w.must(err)
		w.equal("records", len(page.Records), 1)
	})
}
