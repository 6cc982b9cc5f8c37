package comet_test

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux/resume"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func keeping(channels ...string) func(*comet.Config) {
	return func(c *comet.Config) { c.DurableChannels = channels }
}

func TestOnlyAMessageThatWasNotKeptMakesAGap(t *testing.T) {
	const none, gap = "[]", "[{/d/x not_durable}]"
	for name, c := range map[string]struct {
		meanwhile func(*world)
		want      string
	}{
		"a visitor with other channels": {func(w *world) { w.comet(keeping("/e")).publish("/plain", 1) }, none},
		"one that publishes":            {func(w *world) { w.comet(keeping("/e")).publish("/d/x", 1) }, gap},
		"one without channels":          {func(w *world) { w.comet(keeping()).publish("/d/x", 1) }, gap},
		"one that keeps this channel":   {func(w *world) { w.comet(keeping("/d/x")).publish("/d/y", 1) }, none},
		"before it reaches the store": {func(w *world) {
			w.log.SetDown(true)
			w.comet(keeping()).publish("/d/x", 1)
			w.pass(5 * time.Second)
			w.log.SetDown(false)
		}, gap},
		"its note is overwritten": {func(w *world) {
			w.comet(keeping()).publish("/d/x", 1)
			_, err := w.log.Conn().AmendCoverage(w.Context(), func(_ store.Coverage, span store.Span) store.Coverage {
				return store.Coverage{"/d/**": span.Start}
			})
			w.must(err)
		}, gap},
		"a release's, which notes nothing": {func(w *world) {
			_, err := w.log.Conn().Declare(w.Context(), []string{"/e"})
			w.must(err)
		}, gap},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				w := newWorld(t)
				old := w.comet()
				users := []*user{w.user().join(old, true, "/d/x"), w.user().join(old, true, "/d/x")}
				w.settle()
				users[0].leave()
				users[1].leave()
				c.meanwhile(w)
				w.pass(5 * time.Second)
				for i, at := range []*reader{old, w.comet()} {
					users[i].join(at, true, "/d/x")
				}
				records, want := len(w.log.Records()), old.publish("/d/x", 2)
				w.pass(5 * time.Second)
				for _, u := range users {
					w.equal("messages and gaps", []any{u.got, u.gaps}, []any{want, c.want})
				}
				w.equal("further records", len(w.log.Records())-records, 2)
			})
		})
	}
}

func TestWhatIsKeptStaysReadableAfterAMessageWasNot(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		a := w.comet()
		want := a.publish("/d/x", 300)
		w.comet(keeping("/e")).publish("/d/x", 1)
		b := w.comet()
		want = append(want, b.publish("/d/x", 2)...)

		u := w.user()
		u.tracker.SetSince("/**", time.Now().Add(-time.Hour))
		u.join(b, true, "/**")
		w.settle()
		w.equal("messages and gaps", []any{u.got, u.gaps}, []any{want, "[]"})

		var records []store.Record
		var err error
		h := comet.History{More: true}
		for h.More {
			h, err = b.History(w.Context(), "/**", h.Through, 70)
			w.must(err)
			records = append(records, h.Records...)
		}
		w.equal("history, and its end", []any{len(records), h.Through}, []any{len(want), records[len(records)-1].Position})
		h, err = b.History(w.Context(), "/d/x", records[0].Position, 70)
		w.equal("history after an old position", []any{h.Gap, err}, []any{resume.NotDurable, nil})
	})
}

func TestPositionTakenOnTrustMeetsTheCoverage(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		u := w.user().join(w.comet(), true, "/d/x")
		w.settle()
		u.leave()
		w.comet(keeping()).publish("/d/x", 1)
		w.log.SetDown(true)
		u.join(w.comet(), true, "/d/x")
		w.log.SetDown(false)
		w.pass(5 * time.Second)
		w.equal("gaps", u.gaps, "[{/d/x not_durable}]")
	})
}
