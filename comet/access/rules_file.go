package access

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/goccy/go-yaml"

	"github.com/halleycomet/halley/internal/channellint"
	"github.com/halleycomet/halley/internal/files"
	"github.com/halleycomet/halley/internal/files/yamlfile"
	"github.com/halleycomet/halley/internal/invalid"
)

// The form of a rules file.
type (
	rulesFile struct {
		Rules []ruleEntry `yaml:"rules"`
	}
	ruleEntry struct {
		Channel string        `yaml:"channel"`
		Allow   operationList `yaml:"allow"`
		Ask     operationList `yaml:"ask"`
		Who     Who           `yaml:"who"`
		Claims  []struct {
			Name     string          `yaml:"name"`
			Equals   yamlfile.Scalar `yaml:"equals"`
			Contains yamlfile.Scalar `yaml:"contains"`
		} `yaml:"claims"`
		Sender bool        `yaml:"sender"`
		Limit  *limitEntry `yaml:"limit"`
	}
)

// operationList is a YAML sequence or, as with the lists among the settings, a text with commas.
type operationList []Operation

// UnmarshalYAML implements [yaml.InterfaceUnmarshaler].
func (l *operationList) UnmarshalYAML(decode func(any) error) error {
	err := decode((*[]Operation)(l))
	var text string
	if err == nil || decode(&text) != nil {
		return err
	}
	for word := range strings.SplitSeq(text, ",") {
		*l = append(*l, Operation(strings.TrimSpace(word)))
	}
	return nil
}

// ParseRules reads a rules file:
//
//	rules:
//	  - channel: /news/**
//	    allow: [subscribe]
//	    who: anyone
//	  - channel: /user/{sub}/**
//	    allow: [subscribe, publish]
//	    sender: true
//	    limit: {messages: 20, bytes: 20KB, per: 10s}
//	  - channel: /news/**
//	    allow: [publish]
//	    claims:
//	      - {name: role, equals: editor}
//	      - {name: scope, contains: news.write}
//
// All errors are reported at once. If the YAML is invalid or has an unknown field, only that error is reported.
// See also [Rules.Warnings].
func ParseRules(data []byte) (*Rules, error) {
	data, err := files.Text(data)
	if err != nil {
		return nil, err
	}
	rules, err := parseRulesText(data)
	return rules, files.BlameNoBreakSpace(data, err)
}

func parseRulesText(data []byte) (*Rules, error) {
	var file rulesFile
	ignored, err := yamlfile.Decode(data, &file, yaml.Strict())
	if err != nil {
		return nil, errors.New(oneLine(err))
	}
	var errs, warnings mistakes
	rules := make([]Rule, len(file.Rules))
	for i, e := range file.Rules {
		rules[i] = Rule{Channel: e.Channel, Allow: lowerOperations(e.Allow), Ask: lowerOperations(e.Ask), Who: Who(strings.ToLower(string(e.Who)))}
		rules[i].Sender, rules[i].Limit = e.Sender, e.Limit.toLimit(&errs)
		for _, c := range e.Claims {
			rules[i].Claims = append(rules[i].Claims, Condition{c.Name, valueOf(c.Equals, &warnings), valueOf(c.Contains, &warnings)})
		}
	}
	warnings = append(warnings, ignored...)
	if len(rules) == 0 {
		return nil, errors.Join(errors.New("has no rules; it must contain rules: and a list"), warnings.err())
	}
	r, err := NewRules(rules)
	r.warnings = append(r.warnings, warnings...)
	return r, errors.Join(errs.err(), err)
}

func lowerOperations(ops []Operation) []Operation {
	for i, op := range ops {
		ops[i] = Operation(strings.ToLower(string(op)))
	}
	return ops
}

// valueOf returns the value of a condition, with all the digits that the file has.
func valueOf(s yamlfile.Scalar, warnings *mistakes) any {
	written := json.Number(strings.ReplaceAll(s.Text, "_", ""))
	if s.LeadingZero() {
		const advice = `line %d: %s begins with a zero and %s; put it in quotes for a string, or leave out the zero for a number`
		if !claimEquals(written, s.Value) {
			// To choose between octal, decimal and a string might let in the wrong clients.
			warnings.add(advice, s.Line, s.Text, "matches nothing")
			return ambiguous{}
		}
		warnings.add(advice, s.Line, s.Text, "is read as a number")
	}
	switch s.Value.(type) {
	case float64:
		if isComparable(written) {
			return written
		}
	case string:
		if digits := strings.TrimPrefix(s.Text, "-"); onlyDigits(digits) && digits[0] != '0' {
			return longDigits(s.Text)
		}
	}
	return s.Value
}

// rulesCache has the valid rules that were parsed last. At the start, the file is read for each check of the settings and
// then for the policy, and a large one takes long to parse.
type rulesCache struct {
	mu    sync.Mutex
	sum   [sha256.Size]byte // of the file
	rules *Rules
}

// parse is [ParseRules]. A nil cache remembers nothing.
func (c *rulesCache) parse(data []byte) (*Rules, error) {
	if c == nil {
		return ParseRules(data)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if sum := sha256.Sum256(data); sum != c.sum {
		r, err := ParseRules(data)
		if err != nil {
			return r, err
		}
		c.sum, c.rules = sum, r
	}
	return c.rules, nil
}

// parseRules also sees to it that there is a backend for the rules that ask one.
func (c *Config) parseRules(data []byte) (*Rules, error) {
	r, err := c.parsed.parse(data)
	if r == nil || c.Backend != nil {
		return r, err
	}
	if i := slices.IndexFunc(r.rules, func(rule Rule) bool { return len(rule.Ask) > 0 }); i >= 0 {
		err = errors.Join(err, fmt.Errorf("rule %d: ask: there is no backend to ask; set backend-url", i+1))
	}
	return r, err
}

func (c *Config) loadRules() (*Rules, error) {
	data, err := files.Read(c.RulesFile)
	if err != nil {
		return nil, err
	}
	rules, err := c.parseRules(data)
	return rules, prefixWithFile(c.RulesFile, err)
}

// prefixWithFile names the file in each mistake.
func prefixWithFile(path string, err error) error {
	if err == nil {
		return nil
	}
	var errs []error
	for _, one := range invalid.Split(err) {
		errs = append(errs, fmt.Errorf("%s: %w", path, one))
	}
	return errors.Join(errs...)
}

// oneLine returns a parser error's line number and message, without the source excerpt.
func oneLine(err error) string {
	var syntax yaml.Error
	if errors.As(err, &syntax) && syntax.GetToken() != nil {
		return fmt.Sprintf("line %d: %s", syntax.GetToken().Position.Line, describeMistake(syntax))
	}
	first, _, _ := strings.Cut(err.Error(), "\n")
	return first
}

// describeMistake names the field whose value is of the wrong type, where the parser would name a type of Go.
func describeMistake(err yaml.Error) string {
	field := ""
	if colon := err.GetToken().Prev; colon != nil && colon.Value == ":" && colon.Prev != nil {
		field = fmt.Sprintf("%q: ", colon.Prev.Value)
	}
	if wrong, ok := errors.AsType[*yaml.TypeError](err); ok && wrong.DstType.Kind() == reflect.Bool {
		return field + "must be true or false"
	}
	if wrong, ok := errors.AsType[*yaml.UnexpectedNodeTypeError](err); ok {
		return field + "must be a " + wrong.Expected.YAMLName()
	}
	return err.GetMessage()
}

// lintRules finds what is valid, but cannot do what its author meant.
func lintRules(rules []Rule) (warnings mistakes) {
	var plain []int // the rules with a placeholder that is not encoded
	for i := range rules {
		if slices.ContainsFunc(rules[i].segments, func(s segment) bool { return s.claim != "" && !s.hex }) {
			plain = append(plain, i)
		}
	}
	for i, rule := range rules {
		if why := lintPattern(rule.segments); why != "" {
			warnings.add("rule %d: channel: %q %s", i+1, rule.Channel, why)
		}
		if !slices.ContainsFunc(rule.segments, func(s segment) bool { return s.hex }) {
			continue
		}
		if at := slices.IndexFunc(plain, func(j int) bool { return mixesClaimEncodings(rule.segments, rules[j].segments) }); at >= 0 {
			j := plain[at]
			warnings.add("rule %d: channel: %q has the same prefix as %q in rule %d, so a user named 616e6e could get the channel of ann; "+
				"use one form, or two prefixes", i+1, rule.Channel, rules[j].Channel, j+1)
		}
	}
	return warnings
}

func lintPattern(pattern []segment) string {
	for _, s := range pattern {
		if strings.ContainsAny(s.claim, "|*,") || strings.TrimSpace(s.claim) != s.claim {
			return "has more than a claim's name between the braces; the forms are {sub} and {sub" + hexSuffix + "}"
		}
		if why := channellint.CheckSegment(s.text); why != "" {
			return why
		}
	}
	return ""
}

// mixesClaimEncodings reports whether one pattern encodes a claim where the other has a plain one, after a prefix that may be the same.
func mixesClaimEncodings(encoded, plain []segment) bool {
	for i := range min(len(encoded), len(plain)) {
		switch a, b := encoded[i], plain[i]; {
		case a.hex && b.claim != "" && !b.hex:
			return true
		case a.claim == "" && b.claim == "" && a.text != b.text:
			return false
		}
	}
	return false
}
