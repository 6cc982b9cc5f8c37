package units

import (
	"fmt"
	"strings"
	"time"
)

var timeUnits = []struct {
	size         time.Duration
	symbol, word string
}{
	{24 * time.Hour, "d", "day"},
	{time.Hour, "h", "hour"},
	{time.Minute, "m", "minute"},
	{time.Second, "s", "second"},
	{time.Millisecond, "ms", "millisecond"},
}

// DurationInWords returns a duration of at least a millisecond as in "43 minutes 12 seconds".
func DurationInWords(d time.Duration) string {
	var parts []string
	for _, unit := range timeUnits {
		switch n := d / unit.size; {
		case n == 1:
			parts = append(parts, "1 "+unit.word)
		case n > 1:
			parts = append(parts, fmt.Sprintf("%d %ss", int64(n), unit.word))
		}
		d %= unit.size
	}
	return strings.Join(parts, " ")
}

// FormatDuration uses the largest unit that divides d, as in "30d" or "90s".
func FormatDuration(d time.Duration) string {
	for _, unit := range timeUnits {
		if d != 0 && d%unit.size == 0 {
			return fmt.Sprint(int64(d/unit.size), unit.symbol)
		}
	}
	return d.String()
}
