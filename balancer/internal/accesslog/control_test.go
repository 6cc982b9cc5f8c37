package accesslog

import "testing"

func TestJSONHasNoControlCharacters(t *testing.T) {
	t.Parallel()
	if got, want := string(appendText(nil, []byte("é\u009b2J\u202e"))), `"é\u009b2J\u202e"`; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
