package metafields

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/halleycomet/halley/bayeux"
)

const (
	// placeholder stands for a client's number.
	placeholder = "{n}"
	// markerNumber replaces it where the template has to be valid JSON, and is unlikely to occur in it otherwise.
	markerNumber = "7391846205"
	// recognizedPrefix is the number of characters from which a value is recognized by its beginning, because errors get truncated.
	recognizedPrefix = 16
	// longValue is the number of characters from which a value or a word is unlikely to occur in a text by chance.
	longValue = 8
	// hidden replaces a value.
	hidden = "xxxxx"
	// shortestSecretNumber is in digits. Hiding shorter numbers would hide the codes of errors.
	shortestSecretNumber = 4
)

// Template is the fields of all clients of a tool. A nil *Template has none.
type Template struct {
	text string
	// Each pattern is nil if it has nothing to hide.
	allSecrets  *regexp.Regexp
	longSecrets *regexp.Regexp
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
	values := secretValues(object)
	long := longValuesAndWords(values)
	var err error
	if t.allSecrets, err = compile(slices.Concat(values, long)); err != nil {
		return nil, err
	}
	if t.longSecrets, err = compile(long); err != nil {
		return nil, err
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

// Hide replaces all values of the fields, and their long words, since a server may quote the credentials that it refuses.
// It is only for a server's text or a command's output, because a value such as "1" also matches a tool's own numbers.
func (t *Template) Hide(text string) string {
	if t == nil || t.allSecrets == nil {
		return text
	}
	return t.allSecrets.ReplaceAllLiteralString(text, hidden)
}

// HideLong replaces only the values and words of eight or more characters, so it suits any text.
func (t *Template) HideLong(text string) string {
	if t == nil || t.longSecrets == nil {
		return text
	}
	return t.longSecrets.ReplaceAllLiteralString(text, hidden)
}

// secretValues returns the strings and the long numbers within a JSON value.
func secretValues(value any) (values []string) {
	switch value := value.(type) {
	case map[string]any:
		return secretValues(slices.Collect(maps.Values(value)))
	case []any:
		for _, one := range value {
			values = append(values, secretValues(one)...)
		}
	case json.Number:
		if len(value) >= shortestSecretNumber {
			return secretValues(string(value))
		}
	case string:
		if isTrivial := strings.TrimSpace(value) == "" || value == markerNumber; !isTrivial {
			return []string{value}
		}
	}
	return values
}

// longValuesAndWords includes words because a server may quote only the token of "Bearer TOKEN" or of "user:TOKEN".
func longValuesAndWords(values []string) []string {
	isSeparator := func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(`"',:;=&`, r) }
	texts := slices.Clone(values)
	for _, value := range values {
		texts = append(texts, strings.Fields(value)...) // A password may itself contain a separator.
		texts = append(texts, strings.FieldsFunc(value, isSeparator)...)
	}
	return slices.DeleteFunc(texts, isShort)
}

// isShort counts a client's number as one character.
func isShort(text string) bool {
	return utf8.RuneCountInString(strings.ReplaceAll(text, markerNumber, "1")) < longValue
}

// compile returns a pattern for all spellings of the secrets, or nil if there are no secrets.
func compile(secrets []string) (*regexp.Regexp, error) {
	if len(secrets) == 0 {
		return nil, nil //nolint:nilnil // An empty pattern would match everywhere.
	}
	var patterns []string
	for _, secret := range secrets {
		patterns = append(patterns, textPattern(secret))
		for _, quoted := range []string{strconv.Quote(secret), strconv.QuoteToASCII(secret)} {
			patterns = append(patterns, textPattern(quoted[1:len(quoted)-1]))
		}
	}
	slices.Sort(patterns)
	pattern, err := regexp.Compile(strings.Join(slices.Compact(patterns), "|"))
	if err != nil {
		return nil, errors.New("is too large")
	}
	pattern.Longest()
	return pattern, nil
}

var (
	plainWord        = regexp.MustCompile(`^\w+$`)
	nonWordCharacter = regexp.MustCompile(`\W`)
)

// textPattern matches a short word only as a whole, so that the rest of an error stays readable.
func textPattern(value string) string {
	whole := plainOrURLEncoded(value)
	switch letters := []rune(value); {
	case len(letters) > recognizedPrefix:
		return whole + "|" + plainOrURLEncoded(string(letters[:recognizedPrefix])) + `\S*`
	case isShort(value) && plainWord.MatchString(value):
		return `\b` + whole + `\b`
	}
	return whole
}

// plainOrURLEncoded returns a pattern that accepts each character in both forms, because encoders differ in what they escape.
func plainOrURLEncoded(text string) string {
	pattern := nonWordCharacter.ReplaceAllStringFunc(text, func(character string) string {
		if character == " " {
			return `(?: |\+|%20)`
		}
		var encoded []byte
		for _, b := range []byte(character) {
			encoded = fmt.Appendf(encoded, "%%%02X", b)
		}
		return fmt.Sprintf("(?:%s|(?i:%s))", regexp.QuoteMeta(character), encoded)
	})
	return strings.ReplaceAll(pattern, markerNumber, `\d+`)
}
