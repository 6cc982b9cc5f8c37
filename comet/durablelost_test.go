package comet_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/test/memstore"
)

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
	inWorld(t, func(w *world) {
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

// The hole ends the first session. The next one must not run into it again.
func TestReplayIsRefusedBeforeAHole(t *testing.T) {
	inWorld(t, func(w *world) {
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
