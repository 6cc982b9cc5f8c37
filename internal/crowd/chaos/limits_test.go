package chaos

import (
	"strings"
	"testing"
	"time"
)

// Each limit is allowed itself, and the next value is reported.
func TestLimits(t *testing.T) {
	at := func(c *Config, d time.Duration) { c.Plan = []Planned{{At: d, Act: Command("x")}} }
	for name, c := range map[string]struct {
		good, bad func(*Config)
		want      string
	}{
		"size":      {func(c *Config) { c.Size = 64 }, func(c *Config) { c.Size = 63 }, "size: 63 is not between 64 and"},
		"clients":   {func(c *Config) { c.Clients = 1 }, func(c *Config) { c.Clients = 0 }, "clients: 0 is not between 1 and"},
		"duration":  {func(c *Config) { c.Duration = 24 * time.Hour }, func(c *Config) { c.Duration = 25 * time.Hour }, "duration: 25h0m0s is not between 100ms and 24h"},
		"a fault":   {func(c *Config) { at(c, time.Minute-1) }, func(c *Config) { at(c, time.Minute) }, `duration: "x" would happen after 1m0s, but the run ends after 1m0s`},
		"no time":   {func(c *Config) { at(c, 0) }, func(c *Config) { at(c, -1) }, `duration: "x" would happen after -1ns, but the run ends after 1m0s`},
		"rate":      {func(c *Config) { c.Rate = 0.1 }, func(c *Config) { c.Rate = 0 }, "rate: 0 is out of range"},
		"transport": {func(c *Config) { c.Transport = "long-polling" }, func(c *Config) { c.Transport = "callback-polling" }, `transport: "callback-polling" is not one of`},
	} {
		cfg := DefaultConfig()
		if c.good(&cfg); cfg.Validate() != nil {
			t.Errorf("%s: %v", name, cfg.Validate())
		}
		if c.bad(&cfg); cfg.Validate() == nil || !strings.HasPrefix(cfg.Validate().Error(), c.want) {
			t.Errorf("%s: %v, want %s", name, cfg.Validate(), c.want)
		}
	}
}

// Percentiles are accurate to two digits. Negative and huge durations are counted, too.
func TestPercentiles(t *testing.T) {
	var odd, even, all histogram
	for ms := range 100 {
		half := &odd
		if ms%2 == 1 { // 2, 4, 6 ...
			half = &even
		}
		half.add(time.Duration(ms+1) * time.Millisecond)
	}
	all.merge(odd)
	all.merge(even)
	all.merge(histogram{})
	got := all.percentiles()
	for _, c := range []struct{ got, want float64 }{{got.P50, 50}, {got.P90, 90}, {got.P99, 99}, {got.Max, 100}} {
		if c.got < c.want*0.99 || c.got > c.want*1.01 {
			t.Errorf("%+v: %v, want %v", got, c.got, c.want)
		}
	}
	all.add(-time.Second)
	all.add(48 * time.Hour)
	if got := all.percentiles(); got.Count != 102 || int(got.Max/3600_000*100+0.5) != 100 {
		t.Errorf("%+v", got)
	}
	if got := (&histogram{}).percentiles(); got != (Times{}) {
		t.Errorf("of nothing: %+v", got)
	}
}
