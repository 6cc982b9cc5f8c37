package access

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/halleycomet/halley/internal/files/yamlfile"
	"github.com/halleycomet/halley/internal/invalid"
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

// lintLimits finds the limits that can never refuse a publish, because another rule grants it without a limit.
func lintLimits(rules []Rule) (warnings mistakes) {
	var unlimited ruleIndex
	for i := range rules {
		if rules[i].Limit == (Limit{}) {
			unlimited.add(i, rules[i].segments)
		}
	}
	for i := range rules {
		limited := &rules[i]
		if limited.Limit == (Limit{}) {
			continue
		}
		shape := "" // The name of a claim may have slashes, so the rule's own channel will not do.
		for _, s := range limited.segments {
			shape += "/" + s.indexKey()
		}
		others := unlimited.findInOrder(shape)
		if at := slices.IndexFunc(others, func(j int) bool { return rules[j].liftsLimitOf(limited) }); at >= 0 {
			j := others[at]
			warnings = append(warnings, invalid.Doubt(fmt.Errorf(
				"rule %d: limit: never applies, because rule %d (%s) grants the same publishes on %s without a limit; "+
					"narrow rule %[2]d so that it does not cover them", i+1, j+1, rules[j].Channel, limited.Channel)))
		}
	}
	return warnings
}

// liftsLimitOf reports whether r, which has no limit, grants every publish that the other rule grants.
func (r *Rule) liftsLimitOf(other *Rule) bool {
	// A rule that asks the backend counts only if no rule allows the publish, so it lifts only limits of its own kind.
	bothAsk := slices.Contains(r.Ask, Publish) && slices.Contains(other.Ask, Publish)
	grantsPublish := slices.Contains(r.Allow, Publish) || bothAsk
	return grantsPublish && r.coversClientsOf(other) && coversPattern(r.segments, other.segments)
}

// coversClientsOf reports whether r is certain to apply to every client to which the other rule applies.
func (r *Rule) coversClientsOf(other *Rule) bool {
	for _, condition := range r.Claims {
		if !slices.ContainsFunc(other.Claims, func(c Condition) bool { return reflect.DeepEqual(c, condition) }) {
			return false
		}
	}
	return r.Who == Anyone || r.effectiveWho() == other.effectiveWho()
}

// coversPattern reports whether wide matches every channel that narrow matches, whatever the client's claims are.
func coversPattern(wide, narrow []segment) bool {
	for i, s := range wide {
		if i == len(narrow) {
			return false
		}
		if s.text == "**" {
			return true
		}
		isWildcardMatch := s.text == "*" && narrow[i].text != "**"
		if s != narrow[i] && !isWildcardMatch {
			return false
		}
	}
	return len(wide) == len(narrow)
}
