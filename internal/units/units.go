// Package units parses and formats durations and sizes, so that they are written alike in settings and in channel rules.
//
// The package has no state and starts nothing.
package units

import (
	"fmt"
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// ParseDuration accepts Go durations, which may begin with days, and, as Bayeux uses them, milliseconds.
func ParseDuration(text string) (time.Duration, error) {
	const most = math.MaxInt64 / int64(time.Millisecond)
	if ms, err := strconv.ParseInt(text, 10, 64); err == nil && ms >= -most && ms <= most {
		return time.Duration(ms) * time.Millisecond, nil
	}
	d, err := ParseDurationWithUnit(text)
	if err != nil {
		return 0, fmt.Errorf("%q is not a duration like 20s, 1m30s or 30d", text)
	}
	return d, nil
}

// ParseDurationWithUnit is [ParseDuration] without bare numbers, except for 0.
func ParseDurationWithUnit(text string) (time.Duration, error) {
	return time.ParseDuration(daysToHours(text))
}

// decimal matches a number without an exponent.
const decimal = `([-+]?\d{1,64}(?:\.\d{1,9})?)`

var (
	daysText = regexp.MustCompile(`^` + decimal + `d(.*)$`)
	sizeText = regexp.MustCompile(`^` + decimal + `\s*([A-Za-z]*)$`)
)

// multiplyDecimal takes a number that decimal has matched, and does not round.
func multiplyDecimal(number string, factor int64) *big.Rat {
	n, _ := new(big.Rat).SetString(number)
	return n.Mul(n, big.NewRat(factor, 1))
}

// daysToHours turns 1d12h into 24h12h, which package time adds up.
func daysToHours(text string) string {
	parts := daysText.FindStringSubmatch(text)
	if parts == nil {
		return text
	}
	return multiplyDecimal(parts[1], 24).FloatString(9) + "h" + parts[2]
}

// byteUnits lacks k, m and g, which are powers of 1024 to nginx and Java, and of 1000 to Kubernetes.
var byteUnits = map[string]int64{
	"": 1, "b": 1, "kb": 1e3, "mb": 1e6, "gb": 1e9, "tb": 1e12,
	"kib": 1 << 10, "mib": 1 << 20, "gib": 1 << 30, "tib": 1 << 40,
	"ki": 1 << 10, "mi": 1 << 20, "gi": 1 << 30, "ti": 1 << 40,
}

// ParseBytes accepts a number of bytes with an optional unit, such as 4096, 20KB or 1.5MiB.
func ParseBytes(text string) (int, error) {
	if parts := sizeText.FindStringSubmatch(text); parts != nil {
		unit := byteUnits[strings.ToLower(parts[2])]
		_, fraction, _ := strings.Cut(parts[1], ".")
		grouped := len(fraction) == 3 || (fraction != "" && unit == 1) // 64.000 may mean thousands
		n, err := strconv.Atoi(multiplyDecimal(parts[1], unit).FloatString(0))
		if err == nil && unit != 0 && !grouped {
			return n, nil
		}
	}
	return 0, fmt.Errorf("%q is not a size like 4096, 64KiB or 1GiB", text)
}

// FormatBytes uses the largest binary unit that divides n.
func FormatBytes(n int) string {
	for _, suffix := range []string{"GiB", "MiB", "KiB"} {
		if size := int(byteUnits[strings.ToLower(suffix)]); n != 0 && n%size == 0 {
			return strconv.Itoa(n/size) + suffix
		}
	}
	return strconv.Itoa(n)
}
