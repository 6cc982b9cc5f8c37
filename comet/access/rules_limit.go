package access

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/halleycomet/halley/internal/files/yamlfile"
	"github.com/halleycomet/halley/internal/units"
)

// limitEntry is a limit as a rules file has it.
type limitEntry struct {
	Messages yamlfile.Scalar `yaml:"messages"`
	Bytes    yamlfile.Scalar `yaml:"bytes"`
	Per      yamlfile.Scalar `yaml:"per"`
}

// toLimit adds the values that it cannot use to errs, and replaces them with valid ones, so that Limit.check does not
// report them again. A missing period becomes negative, because the zero Limit would mean that there is no limit.
func (e *limitEntry) toLimit(errs *mistakes) Limit {
	if e == nil {
		return Limit{}
	}
	return Limit{
		Messages: readLimitValue("messages", e.Messages, parseLimitCount, 1, errs),
		Bytes:    readLimitValue("bytes", e.Bytes, parseLimitSize, 1, errs),
		Per:      cmp.Or(readLimitValue("per", e.Per, parseLimitPeriod, time.Second, errs), -1),
	}
}

// readLimitValue returns 0 for a missing value, and substitute for a bad one.
func readLimitValue[T ~int64](field string, s yamlfile.Scalar, parse func(string) (T, error), substitute T, errs *mistakes) T {
	if s.Value == nil {
		return 0
	}
	value, err := parse(cmp.Or(s.Text, fmt.Sprint(s.Value)))
	if err != nil {
		errs.add("line %d: limit: %s: %w", s.Line, field, err)
		return substitute
	}
	return value
}

// parseInteger allows underscores between digits, as YAML does.
func parseInteger(text string) (n int64, ok bool) {
	n, err := strconv.ParseInt(strings.ReplaceAll(text, "_", ""), 10, 64)
	return n, err == nil
}

func parseLimitCount(text string) (int64, error) {
	n, ok := parseInteger(text)
	if !ok || n <= 0 {
		return 0, fmt.Errorf("%q is not a whole number above 0", text)
	}
	return n, nil
}

func parseLimitSize(text string) (int64, error) {
	n, isInteger := parseInteger(text)
	if !isInteger {
		size, err := units.ParseBytes(text)
		if err != nil {
			return 0, err
		}
		n = int64(size)
	}
	if n <= 0 {
		return 0, fmt.Errorf("%q is not a size above 0", text)
	}
	return n, nil
}

// parseLimitPeriod refuses a bare number. In a setting that means milliseconds, so 3600, meant as an hour, would
// silently allow a thousand times as much.
func parseLimitPeriod(text string) (time.Duration, error) {
	if _, isInteger := parseInteger(text); isInteger {
		return 0, fmt.Errorf("%q needs a unit, as in 10s or 1d", text)
	}
	d, err := units.ParseDuration(text)
	if err != nil || !isLimitPeriod(d) {
		return 0, fmt.Errorf("%q is not %s", text, limitPeriods)
	}
	return d, nil
}
