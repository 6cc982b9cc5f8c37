package cli

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/halleycomet/halley/internal/units"
)

func parseString(text string) (string, error) { return text, nil }

func parseBool(text string) (bool, error) {
	v, err := strconv.ParseBool(text)
	if err != nil {
		return false, fmt.Errorf("%q is not true or false", text)
	}
	return v, nil
}

func parseInt(text string) (int, error) {
	v, err := strconv.Atoi(text)
	if err != nil {
		return 0, fmt.Errorf("%q is not an integer", text)
	}
	return v, nil
}

func parseSeconds(text string) (int, error) {
	if n, err := strconv.Atoi(text); err == nil {
		return n, nil
	}
	d, err := units.ParseDurationWithUnit(text)
	if err != nil || d%time.Second != 0 || d.Abs()/time.Second > math.MaxInt32 {
		return 0, fmt.Errorf("%q is not a duration in whole seconds, like 3600 or 30d", text)
	}
	return int(d / time.Second), nil
}

// parseFloat accepts finite numbers.
func parseFloat(text string) (float64, error) {
	v, err := strconv.ParseFloat(text, 64)
	if err != nil || math.IsNaN(v) || math.IsInf(v, 0) {
		return 0, fmt.Errorf("%q is not a number", text)
	}
	return v, nil
}

// splitList splits texts at commas and drops empty entries, since a trailing comma is fine.
func splitList(texts ...string) []string {
	var items []string
	for _, text := range texts {
		for item := range strings.SplitSeq(text, ",") {
			item = strings.TrimSpace(item)
			if item != "" {
				items = append(items, item)
			}
		}
	}
	return items
}
