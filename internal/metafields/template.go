package metafields

import (
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/halleycomet/halley/bayeux"
)

const (
	// placeholder stands for a client's number.
	placeholder = "{n}"
	// markerNumber replaces it where the template has to be valid JSON, and is unlikely to occur in it otherwise.
	markerNumber = "7391846205"
	// longValue is the number of characters from which a value is recognized by its beginning, because errors get truncated.
	longValue = 16
	// shortestSecretNumber is in digits. Hiding shorter numbers would hide the codes of errors.
	shortestSecretNumber = 4
)

// Template is the fields of all clients of a tool. A nil *Template has none.
type Template struct {
	text   string
	values *regexp.Regexp // This is nil if there is nothing to hide.
}

// Parse reads an object in which {n} stands for a client's number. It returns nil for an empty text.
func Parse(text string) (*Template, error) {
	if text == "" {
		return nil, nil //nolint:nilnil // A nil template is valid.
	}
	t := &Template{text: text}
	const asLongAsThePlaceholder = 100 // So an error has the right offset.
	if err := cmp.Or(Check(t.For(asLongAsThePlaceholder)), Check(t.For(1))); err != nil {
		return nil, err
	}
	var object any
	decoder := json.NewDecoder(strings.NewReader(strings.ReplaceAll(text, placeholder, markerNumber)))
	decoder.UseNumber()
	_ = decoder.Decode(&object) // It has been checked.
	if patterns := valuePatterns(object); len(patterns) > 0 {
		var err error
		if t.values, err = regexp.Compile(strings.Join(patterns, "|")); err != nil {
			return nil, errors.New("is too large")
		}
		t.values.Longest()
	}
	return t, nil
}

// For returns the fields of one client.
func (t *Template) For(number int) bayeux.RawJSON {
	if t == nil {
		return ""
	}
	return bayeux.RawJSON(strings.ReplaceAll(t.text, placeholder, strconv.Itoa(number)))
}

// Hide replaces the values of the fields in a text, since a server may quote the credentials that it refuses.
func (t *Template) Hide(text string) string {
	if t == nil || t.values == nil {
		return text
	}
	return t.values.ReplaceAllLiteralString(text, "xxxxx")
}

// valuePatterns returns regular expressions for the strings and the long numbers within a JSON value.
func valuePatterns(value any) (patterns []string) {
	switch value := value.(type) {
	case map[string]any:
		return valuePatterns(slices.Collect(maps.Values(value)))
	case []any:
		for _, one := range value {
			patterns = append(patterns, valuePatterns(one)...)
		}
	case json.Number:
		if len(value) >= shortestSecretNumber {
			return valuePatterns(string(value))
		}
	case string:
		if isTrivial := strings.TrimSpace(value) == "" || value == markerNumber; !isTrivial {
			patterns = append(patterns, textPattern(value))
			for _, quoted := range []string{strconv.Quote(value), strconv.QuoteToASCII(value)} {
				patterns = append(patterns, textPattern(quoted[1:len(quoted)-1]))
			}
		}
	}
	return patterns
}

var plainWord = regexp.MustCompile(`^\w+$`)

// textPattern matches a short word only as a whole, so that the rest of an error stays readable.
func textPattern(value string) string {
	whole := strings.ReplaceAll(regexp.QuoteMeta(value), markerNumber, `\d+`)
	switch letters := []rune(value); {
	case len(letters) > longValue:
		return whole + "|" + regexp.QuoteMeta(string(letters[:longValue])) + `\S*`
	case plainWord.MatchString(value):
		return `\b` + whole + `\b`
	}
	return whole
}
