package journal

import (
	"testing"

	"github.com/halleycomet/halley/internal/test/memstore"
	"github.com/halleycomet/halley/internal/test/storetest"
)

// What lies beyond the head may follow a restore, of which the reader would not be told.
func TestPageFromTheStoreEndsAtTheHead(t *testing.T) {
	t.Parallel()
	s := memstore.New().Conn()
	known := storetest.Append(t, s, "/a", "known")
	j := journalAt(s, storetest.Span(t, s))
	storetest.Append(t, s, "/a", "later")
	page, gap, err := j.Fetch(t.Context(), "/a", known.Position-1, 10)
	if len(page.Entries) != 1 || page.Through != known.Position || gap != "" || err != nil {
		t.Errorf("got %+v, the gap %q and the error %v, want only the record at %d", page, gap, err, known.Position)
	}
}
