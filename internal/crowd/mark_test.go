package crowd

import (
	"testing"
	"time"
)

func TestMarks(t *testing.T) {
	k := NewMarks("abcdefgh", 100)
	text := []byte(`[{"data":"hother000-1-2-3-x"},{"data":"habcdefgh-broken-1-2-"},{"data":`)
	all := []Mark{{0, 0, 1}, {MaxClients - 1, 1 << 40, 24 * time.Hour * 365}, {7, 8, 9}}
	for _, m := range all {
		before := len(text)
		text = k.Append(text, m)
		if len(text)-before != 100 {
			t.Errorf("%+v has %d bytes", m, len(text)-before)
		}
	}
	rest := text
	for _, want := range all {
		m, after, ok := k.Next(rest)
		if !ok || m != want {
			t.Errorf("%+v, %v; want %+v", m, ok, want)
		}
		rest = after
	}
	if m, _, ok := k.Next(rest); ok {
		t.Errorf("one more: %+v", m)
	}
	for _, broken := range []string{"", `"habcdefgh-`, `"habcdefgh-1`, `"habcdefgh-1-2-x-`, `"habcdefgh--1-2-3-`, `"habcdefgh-1-99999999999999999999-3-`, `"habcdefgh-1048576-1-1-`} {
		if m, _, ok := k.Next([]byte(broken)); ok {
			t.Errorf("%s: %+v", broken, m)
		}
	}
}

// The smallest message holds the longest mark.
func TestMarkFits(t *testing.T) {
	k := NewMarks(NewRunName(), MinSize)
	if n := len(k.Append(nil, Mark{MaxClients - 1, 1e12, 365 * 24 * time.Hour})); n != MinSize {
		t.Errorf("%d bytes", n)
	}
}
