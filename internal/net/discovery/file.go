package discovery

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"github.com/goccy/go-yaml"

	"github.com/halleycomet/halley/internal/files"
	"github.com/halleycomet/halley/internal/files/yamlfile"
	"github.com/halleycomet/halley/internal/invalid"
)

// CheckFile returns all mistakes in a file of comets, including those of which a [Finder] only warns.
func CheckFile(path string) error {
	data, err := files.Read(path)
	if err != nil {
		return err
	}
	_, err = parseFile(data)
	var errs []error
	for _, one := range invalid.Split(err) {
		errs = append(errs, fmt.Errorf("%s: %w", path, one))
	}
	return errors.Join(errs...)
}

// parseFile is parseList with warnings counted as errors.
func parseFile(data []byte) ([]Entry, error) {
	list, warnings, err := parseList(data)
	if err = errors.Join(append(warnings, err)...); err != nil {
		return nil, err
	}
	return list, nil
}

// parseList parses a file of comets: a YAML sequence, or one entry per line. The error has all
// mistakes that make it unusable, and warnings has the others. A file without entries is unusable,
// since a file that is just being written looks like that.
func parseList(data []byte) (list []Entry, warnings []error, err error) {
	if data, err = files.Text(data); err != nil {
		return nil, nil, err
	}
	if isSequence(data) {
		list, warnings, err = parseSequence(data)
	} else {
		list, warnings, err = parseLines(data)
	}
	switch {
	case err != nil:
		return nil, warnings, files.BlameNoBreakSpace(data, err)
	case len(list) == 0:
		return nil, warnings, errors.New("lists no comet")
	case len(list) > maxListed:
		return nil, warnings, fmt.Errorf("lists %d comets, more than %d", len(list), maxListed)
	}
	return list, warnings, nil
}

// isSequence recognises YAML by the beginning of the first entry.
func isSequence(data []byte) bool {
	for line := range bytes.Lines(data) {
		line = bytes.TrimSpace(line)
		if len(line) > 0 && line[0] != '#' {
			return line[0] == '-' || line[0] == '['
		}
	}
	return false
}

// maxMistakes ends the reading of a file, since the errors for millions of lines would exhaust the memory.
const maxMistakes = 100

func parseLines(data []byte) (list []Entry, warnings []error, err error) {
	var g entryList
	var errs []error
	n := 0
	for line := range strings.Lines(string(data)) {
		if len(errs) == maxMistakes {
			break
		}
		n++
		line, comment, _ := strings.Cut(line, "#")
		if strings.Contains(strings.TrimSpace(comment), "\r") {
			warnings = append(warnings, fmt.Errorf("line %d: a carriage return does not end the comment; end lines with LF or CRLF", n))
		}
		line = strings.TrimSpace(line)
		if line != "" {
			if err := g.add(line); err != nil {
				errs = append(errs, fmt.Errorf("line %d: %w", n, err))
			}
		}
	}
	return g.list, warnings, errors.Join(errs...)
}

// parseSequence parses a YAML sequence of strings, or of mappings with url, name, weight, backup
// and family.
func parseSequence(data []byte) (list []Entry, warnings []error, err error) {
	var items []item
	ignored, err := yamlfile.Decode(data, &items)
	if err != nil {
		return nil, nil, errors.New("YAML: " + yaml.FormatError(err, false, false)) // without the excerpt, which takes several lines
	}
	var g entryList
	var errs []error
	for i, item := range items {
		if len(errs) == maxMistakes {
			break
		}
		text, err := item.text, error(nil)
		switch {
		case item.fields != nil:
			text, err = mappingToLine(item.fields)
		case text == "":
			err = errors.New("is neither a string nor a mapping with url")
		}
		if err == nil {
			err = g.add(text)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("entry %d: %w", i+1, err))
		}
		if w := item.fields["weight"]; w.LeadingZero() {
			warnings = append(warnings, fmt.Errorf("line %d: the weight %s is read as a decimal number, not as octal; leave out the zero", w.Line, w.Text))
		}
	}
	return g.list, append(warnings, ignored...), errors.Join(errs...)
}

// item is an entry of a YAML sequence. It is empty if it is neither a string nor a mapping.
type item struct {
	text   string
	fields map[string]yamlfile.Scalar
}

func (it *item) UnmarshalYAML(decode func(any) error) error {
	var value any
	if err := decode(&value); err != nil {
		return err
	}
	if _, ok := value.(map[string]any); ok {
		return decode(&it.fields)
	}
	it.text, _ = value.(string)
	return nil
}

// mappingToLine turns a mapping into a line.
func mappingToLine(m map[string]yamlfile.Scalar) (string, error) {
	target, ok := m["url"].Value.(string)
	if !ok || len(strings.Fields(target)) != 1 {
		return "", errors.New("has no url")
	}
	text := target
	for key, field := range m {
		value := field.Value
		switch {
		case key == "name" && isName(field.Text):
			value = field.Text // 1.10 is not 1.1
		case key == "weight" && field.LeadingZero():
			value = strings.ReplaceAll(strings.TrimLeft(field.Text, "+"), "_", "")
		}
		switch {
		case key == "url":
		case key == "weight", key == "name" && value != nil && len(strings.Fields(fmt.Sprint(value))) == 1:
			text += fmt.Sprintf(" %s=%v", key, value)
		case key == "name":
			return "", fmt.Errorf("has name %q: use 1 to %d letters, digits and . _ -", field.Text, maxName)
		case key == "backup" && value == true:
			text += " backup"
		case key == "backup" && value == false:
		case key == "family" && (strings.EqualFold(fmt.Sprint(value), "ipv4") || strings.EqualFold(fmt.Sprint(value), "ipv6")):
			text += fmt.Sprintf(" %v", value)
		default:
			return "", fmt.Errorf("has %s: %v; use url, name, weight (a number), backup (true or false), family (ipv4 or ipv6)", key, value)
		}
	}
	return text, nil
}
