package yamlfile

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/parser"
	"github.com/goccy/go-yaml/token"
)

// The limits are far above what any of Halley's files needs.
const (
	maxDepth      = 100      // levels of sequences and mappings
	maxMarks      = 500_000  // punctuation marks, each of which can cost the library a kilobyte
	maxPathBytes  = 64 << 20 // the paths of all values together
	maxAliasBytes = 4 << 20  // what all aliases together stand for
)

// Parse parses a file, unless parsing or decoding it could exhaust the memory. A file beyond a limit yields a
// [*yaml.SyntaxError], which has the line.
func Parse(data []byte, options ...parser.Option) (*ast.File, error) {
	file, _, err := parse(data, options...)
	return file, err
}

// parse also returns what [Decode] passes over.
func parse(data []byte, options ...parser.Option) (file *ast.File, ignored []error, err error) {
	// The library panics on some malformed files, and a reload must survive them.
	defer func() {
		if recover() != nil {
			file, err = nil, errors.New("is not valid YAML")
		}
	}()
	if err := checkMarks(data); err != nil {
		return nil, nil, err
	}
	tokens := lexer.Tokenize(string(data))
	if err := checkTokens(tokens); err != nil {
		return nil, nil, err
	}
	ignored = findIgnored(tokens)
	if file, err = parser.Parse(tokens, 0, options...); err != nil {
		return nil, nil, err
	}
	e := &expansion{definitions: definitions{}}
	for _, doc := range file.Docs {
		ast.Walk(e.definitions, doc)
	}
	for _, doc := range file.Docs {
		ast.Walk(expander{expansion: e}, doc)
	}
	if e.err != nil {
		return nil, nil, e.err
	}
	return file, ignored, nil
}

func refuse(at *token.Token, format string, limit int) error {
	return &yaml.SyntaxError{Message: fmt.Sprintf(format, limit), Token: at}
}

const tooDeep = "is nested more than %d levels deep"

// checkMarks protects the lexer, which needs a gigabyte for 4 MiB of brackets or commas, and cannot be stopped halfway.
func checkMarks(data []byte) error {
	marks, line := 0, 1
	for _, b := range data {
		switch b {
		case '\n':
			line++
		case '[', ']', '{', '}', ',', ':', '-', '?', '!', '&', '*', '#', '%', '|', '>', '"', '\'':
			marks++
		}
		if marks > maxMarks {
			return refuse(&token.Token{Position: &token.Position{Line: line, Column: 1}}, "has more than %d punctuation marks", maxMarks)
		}
	}
	return nil
}

// definitions has all values of each anchor in a file. An alias counts as all of them, whichever the decoder will take.
type definitions map[string][]ast.Node

func (d definitions) Visit(node ast.Node) ast.Visitor {
	if anchor, ok := node.(*ast.AnchorNode); ok {
		name := anchor.Name.GetToken().Value
		d[name] = append(d[name], anchor.Value)
	}
	return d
}

// expansion is what the expanders of one file share.
type expansion struct {
	definitions definitions
	aliasBytes  int
	err         error
}

// expander protects the decoder. It walks a file with each alias replaced by its value, since a few lines of aliases can
// stand for billions of values, or for a value that contains itself.
type expander struct {
	*expansion
	depth int
	alias *token.Token // the outermost alias that is being replaced, if any
}

func (e expander) Visit(node ast.Node) ast.Visitor {
	if node == nil || e.err != nil {
		return nil
	}
	if e.alias != nil {
		e.aliasBytes += len(node.GetToken().Value) + 1
	}
	switch n := node.(type) {
	case *ast.SequenceNode, *ast.MappingNode:
		e.depth++
	case *ast.AliasNode:
		e.alias = cmp.Or(e.alias, n.GetToken())
		e.depth++ // An alias can name itself.
		if e.depth <= maxDepth {
			for _, value := range e.definitions[n.Value.GetToken().Value] {
				if e.err == nil {
					ast.Walk(e, value)
				}
			}
			return nil
		}
	}
	switch {
	case e.depth > maxDepth:
		e.err = refuse(node.GetToken(), tooDeep, maxDepth)
	case e.aliasBytes > maxAliasBytes:
		e.err = refuse(e.alias, "has aliases that stand for more than %d MiB", maxAliasBytes>>20)
	}
	return e
}
