package access

import (
	"encoding/json"
	"math"
	"strconv"
	"strings"
)

// maxExact is where float64 ends to tell neighbouring integers apart.
const maxExact = 1 << 53

// decimal is a number in a form that is the same however the number is spelled: digits × 10^exponent. Unlike a big.Rat,
// it costs no more than its text, even for 1e999999999.
type decimal struct {
	negative bool
	digits   string // without zeros at either end; empty for 0
	exponent int64
}

// parseDecimal reads a number like -12.50e3.
func parseDecimal(text string) (d decimal, ok bool) {
	text, power, hasPower := strings.Cut(strings.ToLower(text), "e")
	if hasPower {
		var err error
		if d.exponent, err = strconv.ParseInt(power, 10, 32); err != nil {
			return decimal{}, false
		}
	}
	text, d.negative = strings.CutPrefix(strings.TrimPrefix(text, "+"), "-")
	whole, fraction, _ := strings.Cut(text, ".")
	all := whole + fraction
	if !onlyDigits(all) {
		return decimal{}, false
	}
	trimmed := strings.TrimRight(all, "0")
	d.exponent += int64(len(whole) - len(trimmed))
	if d.digits = strings.TrimLeft(trimmed, "0"); d.digits == "" {
		return decimal{}, true
	}
	return d, true
}

func onlyDigits(text string) bool { return text != "" && strings.Trim(text, "0123456789") == "" }

// claimed returns the number in a claim. A float64 from 2^53 on may stand for any of several integers, so it is none.
func claimed(claim any) (decimal, bool) {
	switch v := claim.(type) {
	case json.Number:
		return parseDecimal(string(v))
	case float64:
		if math.Abs(v) < maxExact {
			return parseDecimal(strconv.FormatFloat(v, 'e', -1, 64))
		}
	}
	return decimal{}, false
}

// narrow replaces each json.Number in a decoded value by a float64 if that is the same number.
func narrow(value any) any {
	switch v := value.(type) {
	case map[string]any:
		for name, inner := range v {
			v[name] = narrow(inner)
		}
	case []any:
		for i, inner := range v {
			v[i] = narrow(inner)
		}
	case json.Number:
		if f, err := v.Float64(); err == nil && same(f, v) {
			return f
		}
	}
	return value
}
