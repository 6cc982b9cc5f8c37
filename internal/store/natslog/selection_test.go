package natslog

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"github.com/halleycomet/halley/internal/store/pack"
)

// The mark is written out, because it is a stored format.
func TestMatcherFindsAuthorsAndSenders(t *testing.T) {
	t.Parallel()
	m := Selection{Users: []string{"ann"}}.NewMatcher()
	for header, want := range map[string]bool{
		"Halley-Origin: comet001%7ESZFeDX1LQC4wF9AQ": true, "Halley-Origin: comet001session%7ESZFeDX1LQC4wF9AQ\r\nHalley-User: cy": true, "Halley-User: ann": true,
		"Halley-Origin: comet001" + pack.AuthorMark("bob"): false, "Halley-User: bob": false, "Halley-Origin: comet001": false,
	} {
		if got := m.Matches(1, EntryOf([]byte("a"), []byte("NATS/1.0\r\n"+header+"\r\n\r\n"))); got != want {
			t.Errorf("%q: got %v, want %v", header, got, want)
		}
	}
	if m.Tally.Messages != 3 || m.Tally.WithoutAuthor != 1 {
		t.Errorf("got %+v, want 3 messages, and 1 without an author", m.Tally)
	}
}

func TestTalliesAccountForEveryEntry(t *testing.T) {
	t.Parallel()
	s := Selection{Users: []string{"ann", "Bob\n", "ann"}, Channels: []string{"/a/*", "/a/b/", "/a/b/**", "/c"}, Positions: []uint64{1, 2, 3}}
	var all Tally
	if got := s.Unmatched(all); len(got) > 0 {
		t.Errorf("before any search, got %q, want nothing", got)
	}
	for i, e := range []pack.Entry{{Subject: []byte("a.b"), User: []byte("ann")}, {Subject: []byte("c")}} {
		m := s.NewMatcher()
		m.Matches(uint64(i+1), e)
		m.Matches(9, pack.Entry{Subject: []byte("other")})
		var received Tally
		sent, _ := json.Marshal(m.Tally)
		if err := json.Unmarshal(sent, &received); err != nil {
			t.Fatal(err)
		}
		all.Merge(received)
	}
	if got, want := s.Unmatched(all), []string{`--user "Bob\n"`, `--channel "/a/b/**"`, "--position 3"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := fmt.Sprint(all.Messages, all.WithoutAuthor); got != "1 1" {
		t.Errorf("got the counts %s, want those of one copy", got)
	}
}
