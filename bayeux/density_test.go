package bayeux

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

func TestNumberOfMessagesIsBoundedBySize(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		message string
		n       int
		want    error
	}{
		{"{}", 4096, nil},
		{"{}", 4097, ErrNotMessages},
		{`{"id":"1"}`, 5000, ErrNotMessages},
		{`{"channel":"/a"}`, 5000, nil},
	} {
		array := "[" + strings.Repeat(c.message+",", c.n-1) + c.message + "]"
		for form, texts := range map[string][][]byte{
			"an array": {[]byte(array)},
			"a form":   slices.Repeat([][]byte{[]byte(c.message)}, c.n),
		} {
			got, err := ParseAll(texts)
			if !errors.Is(err, c.want) || err == nil && len(got) != c.n {
				t.Errorf("%d times %s in %s: %d messages, error %v", c.n, c.message, form, len(got), err)
			}
		}
	}
}
