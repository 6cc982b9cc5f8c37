package backup

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/halleycomet/halley/comet/store/jetstream"
	"github.com/halleycomet/halley/internal/test/storetest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestRestoreKnowsWhatCometsWillDelete(t *testing.T) {
	t.Parallel()
	const refusal = "all 3 messages of the backup are older than the comets' store-max-age of 1d"
	ownNATS := func(t *testing.T) site { return newNATS(t, &server.Options{}) }
	for name, c := range map[string]struct {
		store              func(*testing.T) site
		fileAge, cometsAge time.Duration
		areStopped         bool
		refusal, notice    string
	}{
		"all are too old":               {store: newNode, fileAge: day, refusal: refusal},
		"in a NATS that hides its user": {store: ownNATS, fileAge: day, refusal: refusal},
		"a setting lowers the limit":    {store: newNode, fileAge: 9 * day, cometsAge: day, refusal: refusal},
		"a default does not":            {store: newNode, fileAge: 9 * day},
		"some are too old":              {store: newNode, fileAge: day, cometsAge: 60 * time.Hour, notice: "2 of the backup's 3 messages"},
		"none is too old":               {store: newNode, fileAge: day, cometsAge: 9 * day},
		"no comet runs":                 {store: newNode, fileAge: day, areStopped: true, notice: "3 of the backup's 3 messages"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, s := must(saveStopped(t, agedDirectory(t, 4*day, 3*day, 2*day), noProgress)), c.store(t)
			f.contents.MaxAge = c.fileAge
			comet, stop := s.comet(func(cfg *jetstream.Config) { cfg.MaxAge = c.cometsAge })
			storetest.Append(t, comet, "/a/b", "recent")
			before, l := s.records(), s.link()
			if c.areStopped {
				stop()
				testenv.Until(t, storetest.Patience, "the node has seen the comets go", func() bool { return !l.MayBeInUse(l.conn) })
			} else {
				l.AnnounceUse(l.conn) // on a slow machine, the comet may be between two connections
				must(l.conn.RTT())
			}
			notice := ""
			_, err := Restore(t.Context(), f, s.Address, RestoreOptions{Replace: true, Progress: noProgress, Notify: func(sentence string) {
				notice = sentence
				s.mustHave(before)
			}})
			if c.refusal != "" {
				mustFail(t, err, c.refusal)
				s.mustHave(before)
			} else if err != nil || !strings.HasPrefix(notice, c.notice) || (notice == "") != (c.notice == "") {
				t.Errorf("got the error %v and the notice %q, want %q", err, notice, c.notice)
			}
		})
	}
}
