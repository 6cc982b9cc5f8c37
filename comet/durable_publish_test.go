package comet_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/test/memstore"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// slowDeclare takes a second to note the durable channels.
type slowDeclare struct{ *memstore.Conn }

func (s slowDeclare) Declare(ctx context.Context, patterns []string) (store.Coverage, error) {
	time.Sleep(time.Second)
	return s.Conn.Declare(ctx, patterns)
}

func TestDurableFirstPublishCanBeReadBack(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.comet(func(c *comet.Config) { c.Store = slowDeclare{w.log.Conn()} })
		want := a.publish("/d/x", 2)
		u := w.user()
		u.tracker.SetSince("/d/x", time.Now().Add(-time.Hour))
		u.join(a, true, "/d/x")
		w.pass(3 * time.Second)
		w.equal("messages and gaps", []any{u.got, u.gaps}, []any{want, "[]"})
	})
}

func TestDurablePublishBeforeTheStoreWasEverReached(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.log.SetDown(true)
		channel, _ := w.comet().Channel("/d/x")
		w.equal("it is certainly not kept", errors.Is(channel.Publish(nil, 1), bayeux.ErrorNotKept), true)
	})
}

// A comet that reaches its store late begins to read in the past, before its channels became durable.
func TestDurableLateStartIsNoGap(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		old := w.comet(func(c *comet.Config) { c.DurableChannels = []string{"/e"} })
		conn := w.log.Conn()
		conn.SetCut(true)
		conn.SetLagging(true)
		a := w.comet(func(c *comet.Config) { c.Store = conn })
		w.pass(3 * time.Second)
		old.publish("/e", 2)
		conn.SetCut(false)
		w.pass(3 * time.Second)
		u := w.user().join(a, true, "/d/x")
		w.settle()
		want := a.publish("/d/x", 1)
		conn.SetLagging(false)
		w.pass(3 * time.Second)
		w.equal("messages and gaps", []any{u.got, u.gaps}, []any{want, "[]"})
	})
}

func TestDurableZeroSecondsIsNow(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.comet()
		a.publish("/d/x", 1)
		u := w.plainUser().join(a, true)
		u.subscribeWith("/d/x", `{"halley.resume":{"/d/x":{"seconds":0}}}`)
		want := a.publish("/d/x", 1)
		w.settle()
		w.equal("messages and gaps", []any{u.got, a.count("gaps_total")}, []any{want, 0})
	})
}

// slowAppend keeps a message at once, and confirms it 200 ms later.
type slowAppend struct{ *memstore.Conn }

func (s slowAppend) Append(ctx context.Context, key string, r store.Record) (uint64, error) {
	position, err := s.Conn.Append(ctx, key, r)
	select {
	case <-time.After(200 * time.Millisecond):
		return position, err
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

func TestDurablePublisherFasterThanTheStoreKnowsWhatWasKept(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		u := w.user().join(w.comet(func(c *comet.Config) { c.Store = slowAppend{w.log.Conn()} }), true)
		for range 200 {
			u.send(`{"channel":"/d/x","clientId":"%","data":1}`)
			time.Sleep(70 * time.Millisecond)
		}
		w.pass(9 * time.Second)
		kept := len(w.log.Records())
		w.equal("the replies", u.takePublishReplies(), map[string]int{"": kept, string(bayeux.ErrorNotKept): 200 - kept})
	})
}

// slowBatches takes a second for all that it is offered. While it is mute, it keeps them and does not say so.
type slowBatches struct {
	*memstore.Conn
	mute    bool
	batches atomic.Int64
}

func (s *slowBatches) AppendBatch(ctx context.Context, entries []store.Entry) (positions []uint64, inDoubt int, err error) {
	time.Sleep(time.Second)
	for _, e := range entries {
		position, _ := s.Append(ctx, e.Key, e.Record)
		positions = append(positions, position)
	}
	if s.batches.Add(1) > 1 && s.mute {
		<-ctx.Done()
		return nil, len(entries) - 1, ctx.Err()
	}
	return positions, 0, nil
}

func TestDurableQueueIsWrittenTogether(t *testing.T) {
	for mute, want := range map[bool]map[string]int{false: {"": 20}, true: {"": 1, string(bayeux.ErrorStoreTimeout): 19}} {
		check := func(w *world) {
			slow := &slowBatches{Conn: w.log.Conn(), mute: mute}
			u := w.user().join(w.comet(func(c *comet.Config) { c.Store = slow }), true)
			for i := range 20 {
				u.send(fmt.Sprintf(`{"channel":"/d/x","clientId":"%%","data":%d}`, i))
				time.Sleep(10 * time.Millisecond)
			}
			w.pass(9 * time.Second)
			w.equal("the replies", u.takePublishReplies(), want)
			w.equal("batches and records", []int{int(slow.batches.Load()), len(w.log.Records())}, []int{2, 20})
			for i, r := range w.log.Records() {
				w.equal("a record", string(bayeux.RawJSON(r.Message).Field("data")), strconv.Itoa(i))
			}
		}
		t.Run(fmt.Sprint("mute=", mute), func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) { check(newWorld(t)) })
		})
	}
}

// publishWithNonce sends a publish of 25 KB that the client may repeat.
func (u *user) publishWithNonce(nonce string) {
	u.send(`{"channel":"/d/x","clientId":"%","data":"` + strings.Repeat("x", 25_000) + `","ext":{"halley.resume":{"nonce":"` + nonce + `"}}}`)
}

// takePublishReplies counts the replies by their error, and forgets them.
func (u *user) takePublishReplies() map[string]int {
	replies := map[string]int{}
	for _, m := range u.all {
		if m.Channel == "/d/x" {
			replies[m.Error]++
		}
	}
	u.all = nil
	return replies
}

// A client that repeats a publish has given up its first request, so the repeat must not wait for another 8 s.
func TestRepeatOfAWaitingPublishGetsItsResult(t *testing.T) {
	const timeout = string(bayeux.ErrorStoreTimeout)
	for name, roomForThree := range map[string]func(*comet.Config){
		"by count": func(c *comet.Config) { c.MaxQueue = 3 },
		"by bytes": func(c *comet.Config) { c.MaxQueueBytes = 64 << 10 },
	} {
		t.Run(name, func(t *testing.T) {
			overBoth(t, func(w *world, socket bool) {
				u := w.user().join(w.comet(roomForThree), socket)
				sendFourTimes := func() {
					for range 4 {
						u.publishWithNonce("a")
						w.pass(time.Second)
					}
				}
				w.log.SetDown(true)
				sendFourTimes()
				w.pass(4100 * time.Millisecond)
				w.equal("the replies when the first has timed out", u.takePublishReplies(), map[string]int{timeout: 4})

				sendFourTimes()
				w.log.SetDown(false)
				w.settle()
				// The fourth has found the queue full. It must not be called not kept.
				w.equal("the replies when the store is back", u.takePublishReplies(), map[string]int{"": 3, timeout: 1})
				w.equal("records", len(w.log.Records()), 1)
			})
		})
	}
}

func TestRepeatOfAFailedPublishWaitsAnew(t *testing.T) {
	overBoth(t, func(w *world, socket bool) {
		u := w.user().join(w.comet(), socket)
		w.log.SetDown(true)
		u.publishWithNonce("a")
		w.pass(5 * time.Second)
		u.publishWithNonce("b")
		w.pass(4 * time.Second)
		u.publishWithNonce("a")
		w.log.SetDown(false)
		w.settle()
		w.equal("the replies", u.takePublishReplies(), map[string]int{"": 2, string(bayeux.ErrorStoreTimeout): 1})
	})
}

func TestPollIsAnsweredWhileItsClientWaitsForTheStore(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		r := w.comet(func(c *comet.Config) { c.Store = &slowBatches{Conn: w.log.Conn()} })
		u := w.plainUser().join(r, false, "/plain")
		u.connect()
		w.pass(time.Second)
		u.send(`{"channel":"/d/x","clientId":"%","data":"slow"}`)
		want := r.publish("/plain", 1)
		w.pass(100 * time.Millisecond)
		w.equal("the messages", u.got, want)
		w.pass(time.Second)
	})
}

func TestDurableChannelStoresNoCredential(t *testing.T) {
	overBoth(t, func(w *world, socket bool) {
		w.plainUser().join(w.comet(), socket).send(`{"channel":"/d/x","clientId":"%","data":9,"ext":{"csrf":"sesame","binary":{}}}`)
		w.settle()
		stored := string(w.log.Records()[0].Message)
		w.equal("whether the store has the mark of a binary message", strings.Contains(stored, "binary"), "true")
		w.equal("whether the store has the credential", strings.Contains(stored, "sesame"), "false")
	})
}
