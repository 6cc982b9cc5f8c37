package chaos

import (
	"maps"
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/metafields"
)

func TestShortFieldsAreHiddenOnlyInWhatAServerSays(t *testing.T) {
	t.Parallel()
	c := newLoneClient(t, Kind{}, nil)
	r := c.run
	r.cfg.Fields, _ = metafields.Parse(`{"tenant":"1"}`)
	if got := c.failureOf(stepConnect, crowd.UpgradeError{Code: 400, Status: "400 tenant 1"}).why; !strings.Contains(got, "tenant xxxxx") {
		t.Errorf("got the failure %q, want the tenant hidden", got)
	}
	r.countRefusal(c.room, 0, "tenant 1")
	if want := map[string]int{"tenant xxxxx": 1}; !maps.Equal(r.refused, want) {
		t.Errorf("got the refusals %v, want %v", r.refused, want)
	}

	const ownWords = "1 of 2 clients"
	var logged string
	r.cfg.Log = func(line string) { logged = line }
	r.logf(ownWords)
	r.countFailure(ownWords)
	if logged != ownWords || r.failures[ownWords] != 1 {
		t.Errorf("got the line %q and the failures %v, want %q in both", logged, r.failures, ownWords)
	}
}
