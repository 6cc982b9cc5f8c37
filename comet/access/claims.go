package access

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// find looks up a claim by its full name, and then as a dot-separated path.
func (c Claims) find(name string) (any, bool) {
	if v, ok := c[name]; ok {
		return v, true
	}
	var at any = map[string]any(c)
	for key := range strings.SplitSeq(name, ".") {
		object, ok := at.(map[string]any)
		if !ok {
			return nil, false
		}
		if at, ok = object[key]; !ok {
			return nil, false
		}
	}
	return at, true
}

// textOf returns a string or an integer as text. An integer from 2^53 on counts only if the token spells it out.
func textOf(value any) (string, bool) {
	switch v := value.(type) {
	case string:
		return v, true
	case json.Number:
		return string(v), onlyDigits(strings.TrimPrefix(string(v), "-"))
	case float64:
		if v == math.Trunc(v) && math.Abs(v) < maxExact {
			return strconv.FormatInt(int64(v), 10), true
		}
	}
	return "", false
}

func holdAll(conditions []Condition, claims Claims) bool {
	for _, c := range conditions {
		if !c.holds(claims) {
			return false
		}
	}
	return true
}

func (c Condition) holds(claims Claims) bool {
	value, ok := claims.find(c.Name)
	if !ok {
		return false
	}
	if c.Equals != nil {
		return same(value, c.Equals)
	}
	switch v := value.(type) {
	case []any:
		return slices.ContainsFunc(v, func(item any) bool { return same(item, c.Contains) })
	case string:
		return slices.ContainsFunc(strings.Fields(v), func(word string) bool { return same(word, c.Contains) })
	}
	return false
}

// Values that only a rules file has.
type (
	// longDigits is an integer beyond 64 bits without quotes, which some YAML libraries read as a number and others as
	// a string. It matches both.
	longDigits string
	// ambiguous is a value whose meaning is not clear. It matches nothing.
	ambiguous struct{}
)

// plain tells whether a value of a rule can be compared.
func plain(v any) bool {
	switch v := v.(type) {
	case string, bool, float64, int, int64, uint64, longDigits, ambiguous:
		return true
	case json.Number:
		_, ok := parseDecimal(string(v))
		return ok
	}
	return false
}

// same compares a JSON value with a rule's value, which may have any of several numeric types.
func same(claim, wanted any) bool {
	switch w := wanted.(type) {
	case string, bool:
		return claim == w
	case longDigits:
		return claim == string(w) || same(claim, json.Number(w))
	case json.Number, float64, int, int64, uint64:
		got, isNumber := claimed(claim)
		if !isNumber {
			return false
		}
		want, ok := parseDecimal(fmt.Sprint(w))
		return ok && got == want
	}
	return false
}
