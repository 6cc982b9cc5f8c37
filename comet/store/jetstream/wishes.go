package jetstream

import (
	"encoding/json"
	"slices"
	"time"
)

const (
	// agreementTime is how long all comets must have wished for a lower limit.
	agreementTime = 10 * time.Minute
	// renewPeriod is how often a wish is renewed while there are others. After wishLife without that, nobody has it.
	renewPeriod = 20 * time.Second
	wishLife    = 3 * renewPeriod
)

// limits say how much a log keeps.
type limits struct {
	Age   time.Duration `json:"age"`
	Bytes int64         `json:"bytes"`
}

func (l limits) atLeast(other limits) limits {
	return limits{max(l.Age, other.Age), max(l.Bytes, other.Bytes)}
}

func (l limits) covers(other limits) bool { return l.atLeast(other) == l }

// wish says that comets have had these limits from Since until Seen, by the store's clock.
type wish struct {
	limits
	Since time.Time `json:"since"`
	Seen  time.Time `json:"seen"`
}

// wishes are those of all comets of a log, which has the highest limits among them.
type wishes []wish

// parseWantedLimits returns none for a text that cannot be read. That lowers nothing.
func parseWantedLimits(text string) (ws wishes) {
	if json.Unmarshal([]byte(text), &ws) != nil {
		return nil
	}
	return ws
}

func (ws wishes) highest() (l limits) {
	for _, w := range ws {
		l = l.atLeast(w.limits)
	}
	return l
}

// renew returns the wishes after a comet that wants own has looked at a log with the limits present. Other wishes end
// when this one has stood for agreementTime without them, so a time in which no comet ran does not count. A wish that
// stands alone needs no renewal: comets that agree write nothing.
func (ws wishes) renew(own, present limits, now time.Time) wishes {
	ws = slices.Clone(ws)
	if !ws.highest().atLeast(own).covers(present) { // The stream was created without wishes, or changed by hand.
		ws = append(ws, wish{present, now, now})
	}
	i := slices.IndexFunc(ws, func(w wish) bool { return w.limits == own })
	switch {
	case i < 0:
		return append(ws, wish{own, now, now})
	case len(ws) == 1:
	case now.Sub(ws[i].Seen).Abs() > wishLife:
		ws[i].Since, ws[i].Seen = now, now
	case now.Sub(ws[i].Seen) >= renewPeriod:
		ws[i].Seen = now
	}
	mine := ws[i]
	return slices.DeleteFunc(ws, func(w wish) bool { return w.limits != own && !now.Before(w.expiresAt(mine)) })
}

// expiresAt is when w gives way to another wish, unless it is renewed. Its comets may have run until its renewal was due.
func (w wish) expiresAt(other wish) time.Time {
	if last := w.Seen.Add(renewPeriod); last.After(other.Since) {
		return last.Add(agreementTime)
	}
	return other.Since.Add(agreementTime)
}

// nextLowering returns the earliest time at which one of the wishes above own ends.
func (ws wishes) nextLowering(own limits) (at time.Time) {
	i := slices.IndexFunc(ws, func(w wish) bool { return w.limits == own })
	for _, w := range ws {
		if i >= 0 && !own.covers(w.limits) && (at.IsZero() || w.expiresAt(ws[i]).Before(at)) {
			at = w.expiresAt(ws[i])
		}
	}
	return at
}
