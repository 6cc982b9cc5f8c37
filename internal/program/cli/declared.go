package cli

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/halleycomet/halley/internal/invalid"
)

// Declared is a setting together with its variable. Its methods complete the declaration:
//
//	s.Int(&c.Rise, "rise", "CHECKS", "How many …").Default(1).Check(cli.Positive).Reloadable()
type Declared[T any] struct {
	*Setting
	p *T
}

// bind adds a setting whose value is stored in *p.
func bind[T any](s *Settings, p *T, set *Setting) Declared[T] {
	set.variable = p
	set.copyFrom = func(other *Setting) { *p = *other.variable.(*T) }
	return Declared[T]{s.addSetting(set), p}.Default(*p)
}

// Default stores value in the variable, and shows it in the help.
func (d Declared[T]) Default(value T) Declared[T] {
	*d.p = value
	d.defaultText = d.get()
	d.typical, _ = any(value).(time.Duration)
	return d
}

// Check adds a rule for the value, which [Settings.Validate] applies.
func (d Declared[T]) Check(rule func(T) error) Declared[T] {
	d.rules = append(d.rules, func() error { return rule(*d.p) })
	return d
}

// Validate applies the rules of all settings to the present values of their variables. Its error is for [Report.All].
func (s *Settings) Validate() error {
	var errs invalid.Errors
	for _, set := range s.list {
		for _, rule := range set.rules {
			errs.Add(set.name, rule())
		}
	}
	return errs.Err()
}

// Positive is the rule that a number or a duration is above 0.
func Positive[T int | time.Duration](value T) error {
	if value <= 0 {
		return fmt.Errorf("%v is not positive", value)
	}
	return nil
}

// NotNegative is the rule that a number or a duration is 0 or more.
func NotNegative[T int | time.Duration](value T) error {
	if value < 0 {
		return fmt.Errorf("%v is negative", value)
	}
	return nil
}

// Between returns the rule that a number or a duration is from least to most.
func Between[T int | time.Duration](least, most T) func(T) error {
	lower := fmt.Sprint(least)
	if least == 0 {
		lower = "0" // without a unit
	}
	return func(value T) error {
		if value < least || value > most {
			return fmt.Errorf("%v is not between %s and %v", value, lower, most)
		}
		return nil
	}
}

// OneOf returns the rule that a word is one of the choices.
func OneOf[T ~string](choices ...T) func(T) error {
	return func(word T) error {
		if !slices.Contains(choices, word) {
			return fmt.Errorf("%q is not one of %s", word, joinWords(choices, ", "))
		}
		return nil
	}
}

func joinWords[T ~string](words []T, separator string) string {
	texts := make([]string, len(words))
	for i, word := range words {
		texts[i] = string(word)
	}
	return strings.Join(texts, separator)
}
