package crowd

import (
	"errors"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"
)

func TestMarks(t *testing.T) {
	k := NewMarks("abcdefgh", 100)
	text := []byte(`[{"data":"hother000-1-2-3-x"},{"data":"habcdefgh-broken-1-2-"},{"data":`)
	all := []Mark{{0, 0, 1}, {MaxClients - 1, 1 << 40, 24 * time.Hour * 365}, {7, 8, 9}}
	for _, m := range all {
		before := len(text)
		if text = k.Append(text, m); len(text)-before != 100 {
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

func TestSeenAgainstAMap(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var s Seen
	model, top := map[int64]bool{}, int64(-1)
	for i := range 20_000 {
		seq := max(0, int64(i)+rng.Int64N(400)-200)
		if rng.IntN(100) == 0 {
			continue
		}
		want := InOrder
		if model[seq] {
			want = Doubled
		} else if seq < top {
			want = Overtaken
		}
		model[seq] = true
		top = max(top, seq)
		if got := s.Add(seq); got != want {
			t.Fatalf("%d: %v, want %v", seq, got, want)
		}
	}
	if s.Count() != int64(len(model)) {
		t.Errorf("%d, want %d", s.Count(), len(model))
	}
	for seq := range int64(21_000) {
		if s.Has(seq) != model[seq] {
			t.Fatalf("Has(%d) is %v", seq, s.Has(seq))
		}
	}
	for _, limit := range []int64{0, 1, 10_000, 21_000} {
		missing := map[int64]bool{}
		s.Missing(limit, func(g Gap) {
			for seq := g.From; seq < g.To; seq++ {
				missing[seq] = true
			}
		})
		for seq := range int64(22_000) {
			if want := seq < limit && !model[seq]; missing[seq] != want {
				t.Fatalf("below %d: %d is missing: %v", limit, seq, missing[seq])
			}
		}
	}
}

// What came in order takes no room.
func TestSeenStaysSmall(t *testing.T) {
	var s Seen
	for i := range int64(100_000) {
		s.Add(i)
	}
	if len(s.gaps) > 0 || cap(s.gaps) > 0 {
		t.Errorf("%d gaps, capacity %d", len(s.gaps), cap(s.gaps))
	}
}

func TestLocalAddresses(t *testing.T) {
	seen := map[netip.Addr]bool{}
	for i := range MaxClients {
		a := localAddress(i)
		b := a.As4()
		if !a.IsLoopback() || b[1] == 0 || b[3] == 0 || b[3] == 255 || seen[a] {
			t.Fatalf("%d: %v", i, a)
		}
		seen[a] = true
	}
}

func TestReasonsAreCountedTogether(t *testing.T) {
	for text, want := range map[string]string{
		"connect: dial tcp 127.1.0.3:0->127.0.0.1:1: connect: refused": "connect: dial tcp 127.0.0.1:1: connect: refused",
		"1->2":             "2",
		"closed with 1006": "closed with 1006",
	} {
		if got := ErrorText(errors.New(text)); got != want {
			t.Errorf("%q: %q", text, got)
		}
	}
}

func TestProcess(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	p := &Process{dir: dir}
	write("stat", "12 (a) b (c) S 1 12 12 0 -1 4194304 5 6 7 8 150 25 9 10 20 0 4 0 100")
	write("smaps_rollup", "55d0-7ffd ---p 00000000 00:00 0    [rollup]\nRss:                1234 kB\nPss: 1 kB\n")
	if d, err := p.CPU(); err != nil || d != 1750*time.Millisecond {
		t.Errorf("%v, %v", d, err)
	}
	if n, err := p.Resident(); err != nil || n != 1234<<10 {
		t.Errorf("%d, %v", n, err)
	}
	write("stat", "12 (a) S 1")
	write("smaps_rollup", "none\n")
	if _, err := p.CPU(); err == nil {
		t.Error("a short stat is read")
	}
	if _, err := p.Resident(); err == nil {
		t.Error("an empty smaps_rollup is read")
	}
	if runtime.GOOS != "linux" {
		return
	}
	own, err := OpenProcess(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	// Reading it takes time of its own. How long that lasts by the clock is the machine's business.
	before, err := own.CPU()
	for after := before; after <= before && err == nil; {
		after, err = own.CPU()
	}
	if err != nil {
		t.Error(err)
	}
}
