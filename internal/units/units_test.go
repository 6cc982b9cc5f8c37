package units

import (
	"testing"
	"time"
)

func TestParseDuration(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"0": 0, "20000": 20 * time.Second, "20s": 20 * time.Second, "1m30s": 90 * time.Second, "-1": -time.Millisecond, "1.5s": 1500 * time.Millisecond,
		"7d": 168 * time.Hour, "1d12h": 36 * time.Hour, "0.1d": 144 * time.Minute, "010d": 240 * time.Hour,
	} {
		if got, err := ParseDuration(text); err != nil || got != want {
			t.Errorf("%q: %v, %v; want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "1.5", "s", "10 s", "d", "7days", "1d1", "1d-1h", "999999d", "9223372036854775807"} {
		if got, err := ParseDuration(text); err == nil {
			t.Errorf("%q: %v", text, got)
		}
	}
}

func TestBytes(t *testing.T) {
	for text, want := range map[string]int{
		"0": 0, "65536": 65536, "64KiB": 65536, "1 MiB": 1 << 20, "1GiB": 1 << 30, "12B": 12, "-1": -1,
		"2GB": 2e9, "64kb": 64000, "512Mi": 512 << 20, "1.5MiB": 3 << 19, "010": 10, "+1": 1,
	} {
		if got, err := ParseBytes(text); err != nil || got != want {
			t.Errorf("%q: %d, %v; want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"", "KiB", "64k", "2G", "1.5", "64.000", "1.024MB", "1,5GB", "9999999999999GiB"} {
		if got, err := ParseBytes(text); err == nil {
			t.Errorf("%q: %d", text, got)
		}
	}
	for n, want := range map[int]string{0: "0", 100: "100", 65536: "64KiB", 1 << 20: "1MiB", 1025: "1025", 1 << 30: "1GiB"} {
		if got := FormatBytes(n); got != want {
			t.Errorf("%d: %q, want %q", n, got, want)
		}
	}
}
