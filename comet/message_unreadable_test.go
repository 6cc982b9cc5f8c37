package comet_test

import (
	"errors"
	"testing"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func (u *user) joinAsFaye(r *reader, socket bool, subscription string) *user {
	u.at, u.id = r, ""
	u.dial(socket)
	u.send(`{"channel":"/meta/handshake","supportedConnectionTypes":["in-process"]}`)
	u.readOne()
	u.subscribe(subscription)
	return u
}

func TestNameIsWithheldFromFayeAlone(t *testing.T) {
	overBoth(t, func(w *world, socket bool) {
		a := w.comet()
		faye, other := w.user().joinAsFaye(a, socket, "/**"), w.plainUser().join(a, socket, "/**")
		w.settle()
		for _, name := range []string{"/plain/a.b", "/plain/a", "/d/a.b", "/d/a"} {
			a.publish(name, 1)
			w.settle()
		}
		w.equal("refused", errors.Is(a.Session(faye.id).Deliver("/a.b", 0), bayeux.ErrChannel), true)
		w.must(a.Session(faye.id).Deliver("/direct/", 9))
		w.settle()
		w.equal("direct", faye.last("/direct").Data, "9")
		w.equal("dropped", a.count("drops_total"), 3)
		faye.leave()
		a.publish("/d/a b", 1)
		a.publish("/d/a", 1)
		faye.joinAsFaye(w.comet(), socket, "/**")
		w.settle()
		w.equal("messages and gaps", []any{faye.got, other.got, faye.gaps}, "[[2 4 9 6] [1 2 3 4 5 6] []]")
	})
}

func TestRecordOfAnEarlierReleaseIsCleaned(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		var log store.Store
		a := w.comet(func(c *comet.Config) { log = c.Store })
		follower, plain := w.user().join(a, true, "/d/x"), w.plainUser().join(a, true, "/d/x")
		w.settle()
		_, err := log.Append(w.Context(), "key", store.Record{Channel: "/d/x", Message: []byte(`{"channel":"/d/x/","data":1,"Data":2}`)})
		w.must(err)
		w.settle()
		history, err := a.History(w.Context(), "/d/x", 0, 1)
		w.must(err)
		for _, got := range []bayeux.RawJSON{follower.last("/d/x").Raw, plain.last("/d/x").Raw, bayeux.RawJSON(history.Records[0].Message)} {
			w.equal("message", got.With("ext", ""), `{"channel":"/d/x","data":1}`)
		}
	})
}
