package pack

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
)

func packOf(messages ...string) (data []byte) {
	for _, m := range messages {
		data = Append(data, KeyOf(m), "a.b", "origin", "Zoë", []byte(m))
	}
	return data
}

// describe returns each message with the number of entries that follow it.
func describe(data []byte) (all []string) {
	for following, e := range Entries(data) {
		all = append(all, fmt.Sprint(string(e.Message), following))
	}
	return all
}

// Stores and backups have these bytes.
func TestFormat(t *testing.T) {
	t.Parallel()
	const want = "\x21" + "\x2d\x71\x16\x42\xb7\x26\xb0\x44\x01\x62\x7c\xa9\xfb\xac\x32\xf5" + "\x03a.b" + "\x06origin" + "\x04Zoë" + "x"
	if got := string(packOf("x")); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestFilterKeepsThePlaces(t *testing.T) {
	t.Parallel()
	for wanted, want := range map[string][]string{"": nil, "a": {"a3"}, "d": {"d0"}, "ac": {"a3", "c1"}, "bd": {"b2", "d0"}} {
		kept := Filter(packOf("a", "b", "c", "d"), func(_ int, e Entry) bool { return bytes.Contains([]byte(wanted), e.Message) })
		if got := describe(kept); !slices.Equal(got, want) || CountMessages([]byte(Token), kept) != len(want) || (want == nil) != (len(kept) == 0) {
			t.Errorf("with %q: got %q in %d bytes, want %q", wanted, got, len(kept), want)
		}
	}
}

func TestOnlyTheLastTokenMarksAPack(t *testing.T) {
	t.Parallel()
	for subject, want := range map[string]bool{"%": true, "halley.x.log.%": true, "halley.x.log.a%": false, "%.a": false, "%25": false, "": false} {
		if _, got := CutToken([]byte(subject)); got != want {
			t.Errorf("%q: got %t", subject, got)
		}
	}
}

// Whatever a record has, its messages have different places within its stride, and a filter moves none of them.
func FuzzEntries(f *testing.F) {
	f.Add(packOf("a", "b", "c"))
	f.Add(append(packOf("a"), 0, 0, 1, 7, 0xff))
	f.Add(packOf(make([]string, Stride+1)...))
	f.Fuzz(func(t *testing.T, data []byte) {
		previous, even := Stride, []string(nil)
		for following, e := range Entries(data) {
			if following < 0 || following >= previous || len(e.Subject) == 0 || !bytes.Contains(data, e.Raw) {
				t.Fatalf("after %d comes %d: %+v", previous, following, e)
			}
			if previous = following; following%2 == 0 {
				even = append(even, fmt.Sprint(string(e.Message), following))
			}
		}
		if got := describe(Filter(data, func(following int, _ Entry) bool { return following%2 == 0 })); !slices.Equal(got, even) {
			t.Fatalf("got %q, want %q", got, even)
		}
	})
}
