package cli

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"unicode"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/parser"
	"github.com/goccy/go-yaml/token"

	"github.com/halleycomet/halley/internal/files/charset"
	"github.com/halleycomet/halley/internal/files/yamlfile"
)

// readFile reads a YAML file with one mapping of names to values or, for lists, sequences. Errors
// begin with file:line. The map is nil if nothing could be read.
func (s *Settings) readFile(path string) (map[string]given, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, wrong(position{"configuration", 1}, "", err)
	}
	if data, err = charset.Text(data); err != nil {
		if bad, ok := errors.AsType[*charset.Error](err); ok {
			return nil, wrong(inFile(path, bad.Line), "", errors.New(bad.Why))
		}
		return nil, wrong(position{path, 1}, "", err)
	}
	file, err := parser.ParseBytes(data, 0, parser.AllowDuplicateMapKey())
	if err != nil {
		return nil, yamlSyntax(path, err)
	}
	found := make(map[string]given)
	var errs []error
	unread := yamlfile.Unread(data)
	for i, doc := range file.Docs {
		if doc.Body == nil {
			continue // comments only
		}
		if i > 0 {
			errs = append(errs, wrong(at(path, doc.Body), "", errors.New("only one YAML document is read")))
			unread = 0
			break
		}
		entries, ok := mapping(doc.Body)
		if !ok {
			return nil, wrong(at(path, doc.Body), "", errors.New("not a mapping of settings to values"))
		}
		lines := make(map[string]int) // by the name that was written
		for _, entry := range entries {
			key := entry.Key.GetToken().Value
			here := at(path, entry.Key).of(key)
			name := spelled(key)
			if first, twice := lines[name]; twice {
				errs = append(errs, wrong(here, name, fmt.Errorf("was already set in line %d", first)))
				continue
			}
			lines[name] = here.line
			if err := s.misplaced(key); err != nil {
				errs = append(errs, wrong(here, name, err))
				continue
			}
			found[name] = yamlValue(entry.Value, path, here, key, s.find(name))
		}
	}
	if unread > 0 {
		errs = append(errs, s.tolerate(wrong(inFile(path, unread), "", yamlfile.ErrUnread)))
	}
	found, err = s.join(found)
	return found, errors.Join(append(errs, err)...)
}

// misplaced reports why a key is not allowed in the file.
func (s *Settings) misplaced(key string) error {
	name := spelled(key)
	set := s.find(name)
	switch {
	case set == nil:
		return errors.New("unknown setting" + cmp.Or(s.hint(name, ""), s.foreign(key)))
	case set.secret:
		return fmt.Errorf("secrets cannot be set in the file; set %s or %[1]s_FILE", set.env())
	case name == configName:
		return errors.New("cannot be set in the file")
	}
	return nil
}

// yamlValue reads the value of a key, and where each entry of a list is.
func yamlValue(value ast.Node, path string, here position, key string, set *Setting) given {
	g := given{at: here}
	list, ok := value.(*ast.SequenceNode)
	if !ok {
		var text string
		text, g.err = scalar(value)
		g.texts = []string{text}
		return g
	}
	if !set.many {
		g.err = errors.New("must be a single value, not a list")
		return g
	}
	var errs []error
	for _, entry := range list.Values {
		there := at(path, entry).of(key)
		text, err := scalar(entry)
		if t := entry.GetToken(); t.Type == token.NullType && t.Value == "null" {
			text, err = t.Value, nil // keep a literal null as a word: it is a valid origin
		}
		if err != nil {
			errs = append(errs, wrong(there, set.name, err))
			continue
		}
		g.texts = append(g.texts, text)
		for range splitList(text) {
			g.entries = append(g.entries, there)
		}
	}
	if g.texts == nil {
		g.texts = []string{""} // [] empties the list, and is not the same as no key
	}
	g.err = errors.Join(errs...)
	return g
}

// shown returns a key for a message, which must stay on one line.
func shown(key string) string {
	if strings.ContainsFunc(key, func(r rune) bool { return !unicode.IsGraphic(r) }) {
		return strconv.Quote(key)
	}
	return key
}

// scalar returns a value as it is written, so that each kind of setting can parse it: 010 stays
// 010.
func scalar(n ast.Node) (string, error) {
	switch n := n.(type) {
	case *ast.StringNode:
		return n.Value, nil
	case *ast.LiteralNode:
		return cmp.Or(strings.TrimRight(n.Value.Value, "\r\n"), n.Value.Value), nil // as for a variable
	case *ast.IntegerNode, *ast.FloatNode, *ast.BoolNode:
		return n.GetToken().Value, nil
	case *ast.NullNode:
		return "", errors.New("has no value")
	}
	return "", errors.New("must be a single value")
}

func mapping(n ast.Node) ([]*ast.MappingValueNode, bool) {
	switch n := n.(type) {
	case *ast.MappingNode:
		return n.Values, true
	case *ast.MappingValueNode:
		return []*ast.MappingValueNode{n}, true
	}
	return nil, false
}

// at is where a node begins.
func at(path string, n ast.Node) position { return inFile(path, n.GetToken().Position.Line) }

func inFile(path string, line int) position { return position{fmt.Sprintf("%s:%d", path, line), line} }

// of returns p labelled with key, for the key itself or a part of its value.
func (p position) of(key string) position { return position{p.label + ": " + shown(key), p.line} }

// yamlSyntax keeps the line and the message of the parser, but not its excerpt of the file, which
// may contain secrets.
func yamlSyntax(path string, err error) error {
	var syntax yaml.Error
	if errors.As(err, &syntax) && syntax.GetToken() != nil {
		return wrong(inFile(path, syntax.GetToken().Position.Line), "", errors.New(syntax.GetMessage()))
	}
	return wrong(position{path, 1}, "", errors.New("not YAML"))
}
