package comet_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/resume"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/sleep"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func (u *user) subscribeLast(name string, last any) {
	u.tracker.Subscribe(name)
	u.subscribeWith(name, fmt.Sprintf(`{"halley.resume":{%q:{"last":%v}}}`, name, last))
}

func historyMessage(name, request string) string {
	return fmt.Sprintf(`{"channel":"/meta/history","clientId":"%%","subscription":%q,"ext":{"halley.history":%s}}`, name, request)
}

// scrollBack returns the data of each page, the newest first, with its gap.
func (u *user) scrollBack(name string, limit int) (pages []string) {
	for before := "null"; before != ""; {
		u.send(historyMessage(name, fmt.Sprintf(`{"before":%s,"limit":%d}`, before, limit)))
		u.w.settle()
		var page struct {
			Messages []struct{ Data int }
			Before   json.Number
			Gap      string
		}
		u.w.must(json.Unmarshal([]byte(u.last(bayeux.MetaHistory).ExtField(resume.HistoryExt)), &page))
		pages, before = append(pages, fmt.Sprint(page.Messages)+page.Gap), string(page.Before)
	}
	return pages
}

func (u *user) historyErrors() (all []bayeux.Error) {
	for _, m := range u.all {
		if m.Channel == bayeux.MetaHistory {
			all = append(all, bayeux.Error(m.Error))
		}
	}
	return all
}

func TestLastGoesOnIntoLiveMessages(t *testing.T) {
	overBoth(t, func(w *world, socket bool) {
		a := w.comet()
		a.publish("/d/x", 3)
		a.publish("/d/y", 1)
		b := w.comet() // has only what follows in memory
		a.publish("/d/x", 1)
		for _, c := range []struct{ name, last, want string }{
			{"/d/x", "2", "[3 5]"}, {"/d/x", "9007199254740991", "[1 2 3 5]"}, {"/**", "3", "[3 4 5]"},
			{"/d/x", "0", "[]"}, {"/d/none", "5", "[]"}, {"/plain", "5", "[]"},
		} {
			u := w.user().join(b, socket)
			u.subscribeLast(c.name, c.last)
			w.settle()
			w.equal(c.name+" "+c.last, []any{u.got, u.gaps}, []any{c.want, "[]"})
			u.leave()
		}
		want := a.publish("/d/z", 1100)[100:]
		u := w.user().join(b, socket)
		u.subscribeLast("/d/z", 5000)
		want = append(want, a.publish("/d/z", 3)...)
		w.settle()
		want = append(want, a.publish("/d/z", 1)...)
		w.settle()
		w.equal("the most, and live ones", []any{u.got, u.gaps, u.doubles}, []any{want, "[]", 0})
	})
}

func TestLastWaitsForTheStore(t *testing.T) {
	overBoth(t, func(w *world, socket bool) {
		a := w.comet()
		a.publish("/d/x", 3)
		b := w.comet()
		a.publish("/d/x", 1)
		b.store.SetCut(true)
		late := w.comet(func(c *comet.Config) { w.log.SetDown(true) })
		late.store.SetCut(true)
		w.log.SetDown(false)
		w.pass(time.Second)
		users := []*user{w.user().join(b, socket), w.user().join(late, socket)}
		for _, u := range users {
			u.subscribeLast("/d/x", 2)
		}
		w.pass(10 * time.Second)
		a.publish("/d/x", 3)
		b.store.SetCut(false)
		late.store.SetCut(false)
		w.pass(10 * time.Second)
		for _, u := range users {
			w.equal("two from before the subscribe, and all since", []any{u.got, u.gaps, u.doubles}, "[[3 4 5 6 7] [] 0]")
		}
	})
}

// slowStore takes a second for each read, in which it looks at 100 positions.
type slowStore struct{ store.Store }

func (s slowStore) Read(ctx context.Context, q store.Query) (store.Page, error) {
	sleep.For(ctx, time.Second)
	page, err := s.Store.Read(ctx, q)
	page.Through = min(page.Through, q.After+100)
	page.Records = slices.DeleteFunc(page.Records, func(r store.Record) bool { return r.Position > page.Through })
	return page, err
}

func TestLastFromASlowStoreIsWholeOrHasAGap(t *testing.T) {
	t.Parallel()
	for others, want := range map[int]string{2500: "[[1 2502 2503] []]", 3500: "[[3502 3503] [{/d/x unknown}]]"} {
		t.Run(fmt.Sprint(others), func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				w := newWorld(t)
				a := w.comet()
				a.publish("/d/x", 1)
				a.publish("/d/y", others)
				a.publish("/d/x", 1)
				b := w.comet(func(c *comet.Config) { c.Store = slowStore{c.Store} })
				u := w.user().join(b, true)
				u.subscribeLast("/d/x", 2)
				w.pass(time.Second)
				a.publish("/d/x", 1)
				w.pass(40 * time.Second)
				w.equal("messages and gaps", []any{u.got, u.gaps}, want)
			})
		})
	}
}

func TestScrollingBack(t *testing.T) {
	overBoth(t, func(w *world, socket bool) {
		a := w.comet()
		a.publish("/d/x", 3)
		a.publish("/d/y", 1)
		b := w.comet()
		u := w.user().join(b, socket, "/d/x", "/d/*", "/plain")
		b.store.SetLagging(true)
		a.publish("/d/x", 2)
		w.equal("a channel", u.scrollBack("/d/x", 2), "[[{5} {6}] [{2} {3}] [{1}]]")
		w.equal("a pattern", u.scrollBack("/d/*", 4), "[[{3} {4} {5} {6}] [{1} {2}]]")
		w.equal("a channel that only the pattern covers", u.scrollBack("/d/y", 4), "[[{4}]]")
		w.log.Expire(4)
		w.equal("after expiry", u.scrollBack("/d/x", 9), "[[{3} {5} {6}]]")
		b.Session(u.id).AddExtension(comet.Extension{Outgoing: func(_ *comet.Session, m *comet.Message) bool { return m.Data != "5" }})
		w.equal("with an extension", u.scrollBack("/d/x", 9), "[[{3} {6}]]")

		for message, want := range map[string]string{
			historyMessage("/d/y/z", "{}"):         "403::not_subscribed",
			historyMessage("/**", "{}"):            "403::not_subscribed",
			historyMessage("/plain", "{}"):         "400::not_durable",
			historyMessage("d", "{}"):              "403::subscription_invalid",
			historyMessage("/d/x", `{"limit":-1}`): "400::history_invalid",
			historyMessage("/d/x", `{"before":1}`): "",
		} {
			u.send(message)
			w.settle()
			w.equal(message, u.last(bayeux.MetaHistory).Error, want)
		}
	})
}

// Halley's client learns when a message was stored, whatever its publisher claims. Other clients get no time.
func TestStoredMessagesHaveTheirTime(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		r := w.comet()
		own, extended, other := w.countingUser(r, true, "/d/x"), w.countingUser(r, false, "/d/x"), w.user().join(r, true, "/d/x")
		r.Session(extended.id).AddExtension(comet.Extension{Outgoing: func(*comet.Session, *comet.Message) bool { return true }})
		stored := time.Now().UTC().Format(time.RFC3339Nano)
		other.send(`{"channel":"/d/x","clientId":"%","data":1,"ext":{"halley.storedAt":"forged"}}`)
		w.settle()
		w.equal("announced", own.last(bayeux.MetaHandshake).ExtField(bayeux.ExtSession).Field("times"), "true")
		for u, want := range map[*user]string{own: stored, extended: stored, other: ""} {
			w.equal("messages", u.got, []int{1})
			i := slices.IndexFunc(u.all, func(m bayeux.Message) bool { return m.Data == "1" })
			w.equal("the time", u.all[i].ExtField("halley.storedAt").Text(), want)
		}
	})
}

func TestHistoryHasTheSender(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.comet()
		position, err := a.store.Append(w.Context(), "", store.Record{Channel: "/d/x", Message: []byte(`{"data":1,"user":"bob"}`), User: `"ann"`})
		w.must(err)
		u := w.user().join(a, true, "/d/x")
		u.send(historyMessage("/d/x", "null"))
		w.settle()
		w.equal("the page", u.last(bayeux.MetaHistory).ExtField(resume.HistoryExt),
			fmt.Sprintf(`{"messages":[{"channel":"/d/x","data":1,"position":%d,"time":"2000-01-01T00:00:00Z","user":"\"ann\""}]}`, position))
	})
}

func TestHistoryAcrossMessagesThatWereNotKept(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.comet()
		a.publish("/d/x", 2)
		w.comet(func(c *comet.Config) { c.DurableChannels = []string{"/other"} }).publish("/d/x", 1)
		w.pass(5 * time.Second)
		a.publish("/d/x", 2)
		u := w.user().join(a, true)
		u.subscribeLast("/d/x", 3)
		w.settle()
		w.equal("the last that are kept", []any{u.got, u.gaps}, "[[2 4 5] []]")
		w.equal("the pages", u.scrollBack("/d/x", 2), "[[{4} {5}] [{1} {2}]not_durable]")
	})
}

func TestHistoryRequestsAreLimited(t *testing.T) {
	overBoth(t, func(w *world, socket bool) {
		u := w.user().join(w.comet(), socket, "/d/x")
		w.settle()
		w.log.SetDown(true)
		u.send(strings.Join(slices.Repeat([]string{historyMessage("/d/x", "{}")}, 5), ","))
		u.subscribe("/plain")
		w.settle()
		w.equal("a subscribe meanwhile", u.last(bayeux.MetaSubscribe).Subscription, `"/plain"`)
		w.pass(30 * time.Second)
		got := u.historyErrors()
		slices.Sort(got)
		w.equal("the replies", got, append([]bayeux.Error{bayeux.ErrorTooMany}, slices.Repeat([]bayeux.Error{bayeux.ErrorStoreTimeout}, 4)...))
		w.log.SetDown(false)
		w.pass(5 * time.Second)
		w.equal("afterwards", u.scrollBack("/d/x", 1), "[[]]")
	})
}

// Searches that have ended count too, since their pages may still wait for a client that does not read.
func TestOneRequestGetsFewPages(t *testing.T) {
	overBoth(t, func(w *world, socket bool) {
		r := w.comet()
		r.AddExtension(comet.Extension{Incoming: func(m *comet.Message) bool {
			if m.Channel == bayeux.MetaHistory {
				time.Sleep(time.Millisecond) // the search before it ends
			}
			return true
		}})
		u := w.user().join(r, socket, "/d/x")
		w.settle()
		u.send(strings.Join(slices.Repeat([]string{historyMessage("/d/x", "{}")}, 6), ","))
		w.pass(time.Second)
		refused := slices.DeleteFunc(u.historyErrors(), func(e bayeux.Error) bool { return e == "" })
		w.equal("the refusals", refused, []bayeux.Error{bayeux.ErrorTooMany, bayeux.ErrorTooMany})
	})
}

func TestPageIsWithheldAfterTheSubscriptionHasEnded(t *testing.T) {
	overBoth(t, func(w *world, socket bool) {
		u := w.user().join(w.comet(), socket, "/d/x")
		w.settle()
		w.log.SetDown(true)
		u.send(historyMessage("/d/x", "{}"))
		w.settle()
		u.send(`{"channel":"/meta/unsubscribe","clientId":"%","subscription":"/d/x"}`)
		w.settle()
		w.log.SetDown(false)
		w.pass(time.Second)
		w.equal("the replies", u.historyErrors(), []bayeux.Error{bayeux.ErrorNotSubscribed})
	})
}
