package balancer

import (
	"net/http"
	"strings"
	"testing"
)

func TestLongBatchIsRoutedButNotKept(t *testing.T) {
	t.Parallel()
	comets := []*fakeComet{newFakeComet(t, "a", ok), newFakeComet(t, "b", ok)}
	b := run(t, quick(), gossipOf(comets...))
	batch := func(c *fakeComet) string {
		return `[{"channel":"/a","clientId":"` + c.clientID() + `"}` + strings.Repeat(`,{"channel":"/a"}`, maxKeptMessages) + "]"
	}
	for _, c := range comets {
		if a := b.post(batch(c)); a.status != http.StatusOK || c.requests() != 1 {
			t.Errorf("status %d, and comet %s has had %d requests", a.status, c.name, c.requests())
		}
	}
	comets[0].kill()
	comets[1].kill()
	if a := b.post(batch(comets[0])); a.status < http.StatusInternalServerError {
		t.Errorf("status %d: the balancer has kept the messages, and replied to them", a.status)
	}
}
