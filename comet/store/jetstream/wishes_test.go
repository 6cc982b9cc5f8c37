package jetstream

import (
	"testing"
	"time"

	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/store/natslog"
)

func TestWhenLimitsAreLowered(t *testing.T) {
	t.Parallel()
	high, low, crossed := limits{720 * time.Hour, 1 << 30}, limits{time.Hour, 1 << 20}, limits{time.Hour, 1 << 40}
	type run struct {
		limits
		from, to int // minutes
	}
	const never = -1
	for name, c := range map[string]struct {
		comets  []run
		lowered int // the minute
		last    limits
	}{
		"a visitor":              {[]run{{high, 0, 90}, {low, 20, 70}}, never, high},
		"a rolling restart":      {[]run{{high, 0, 40}, {low, 20, 90}}, 50, low},
		"after a long stop":      {[]run{{high, 0, 5}, {low, 60, 90}}, 70, low},
		"a release's store":      {[]run{{low, 0, 90}}, 10, low},
		"two short visits":       {[]run{{high, 0, 5}, {low, 20, 29}, {low, 31, 40}}, never, high},
		"taken back in time":     {[]run{{high, 0, 5}, {low, 5, 90}, {high, 14, 90}}, never, high},
		"each limit by itself":   {[]run{{high, 0, 90}, {crossed, 5, 90}}, never, high.atLeast(crossed)},
		"a visitor with more":    {[]run{{high, 0, 90}, {crossed, 5, 10}}, 20, high},
		"to the highest of both": {[]run{{high, 0, 5}, {low, 5, 90}, {limits{2 * time.Hour, 1}, 5, 90}}, 15, limits{2 * time.Hour, 1 << 20}},
	} {
		var ws wishes
		present, lowered := high, never
		for second := range 90 * 60 {
			for _, r := range c.comets {
				if second < 60*r.from || second > 60*r.to {
					continue
				}
				ws = ws.renew(r.limits, present, time.Unix(int64(second), 0))
				if lowered == never && !ws.highest().covers(present) {
					lowered = second / 60
				}
				present = ws.highest()
			}
		}
		if lowered != c.lowered || present != c.last {
			t.Errorf("%s: lowered in minute %d, and in the end %v; want %d and %v", name, lowered, present, c.lowered, c.last)
		}
	}
}

// Whatever the metadata say, a comet gets what it wants, and a position leads back to its record.
func FuzzMetadata(f *testing.F) {
	f.Add(`[{"age":-1,"bytes":5,"seen":"2026-01-01T00:00:00Z"}]`, uint32(1))
	f.Add(`[{"sequence":5,"position":50},{"sequence":5,"position":70},{"sequence":8,"position":90}]`, uint32(5))
	f.Fuzz(func(t *testing.T, text string, n uint32) {
		own := DefaultConfig().limits()
		if got := parseWantedLimits(text).renew(own, own, time.Now()).highest(); !got.covers(own) {
			t.Errorf("the limits are %v", got)
		}
		all, _ := natslog.ParseJumps(js.StreamConfig{Metadata: map[string]string{natslog.LayoutKey: natslog.Jumping, natslog.JumpsKey: text}})
		sequence := uint64(n) + 1
		for _, position := range []uint64{all.PositionOf(sequence), all.PositionAfter(sequence)} {
			if got, err := all.SequenceOf(position); got != sequence || err != nil {
				t.Errorf("%d is at %d, which leads to %d, %v", sequence, position, got, err)
			}
		}
	})
}
