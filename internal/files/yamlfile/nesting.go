package yamlfile

import (
	"cmp"

	"github.com/goccy/go-yaml/token"
)

// level is a sequence or a mapping that is open at some token.
type level struct {
	indent int // twice the column, plus one for a dash, which may stand directly below its key; 0 for a bracket
	path   int // roughly the length of a path like $.rules[0].allow
}

// nesting is the stack of open levels. Its first element stands for the document, and is never removed.
type nesting []level

func (n nesting) top() level { return n[len(n)-1] }

func (n *nesting) push(indent int, key string) {
	*n = append(*n, level{indent, n.top().path + len(key) + len("[0]")})
}

// closeBeyond closes the levels that are indented further, back to the innermost bracket.
func (n *nesting) closeBeyond(indent int) {
	for n.top().indent > indent {
		*n = (*n)[:len(*n)-1]
	}
}

// closeAt also closes the level that has this very indentation.
func (n *nesting) closeAt(indent int) {
	if n.closeBeyond(indent); n.top().indent == indent && len(*n) > 1 {
		*n = (*n)[:len(*n)-1]
	}
}

// enter opens a level for the entry that begins at a token, in place of its siblings. The parser takes an entry for the
// value of a tag or an anchor, and a key for the value of a dash, even if it is not indented.
func (n *nesting) enter(start *token.Token, indent int, key string) {
	owner := before(start)
	isKeyBelowDash := start.Type != token.SequenceEntryType && owner.Type == token.SequenceEntryType &&
		owner.Position.Column <= start.Position.Column
	if !isProperty(owner) && !isKeyBelowDash {
		n.closeAt(indent)
	}
	n.push(indent, key)
}

// checkTokens protects the parser, which stores the whole path with each value. Its memory thus grows with the square of
// the depth, and with the length of a key times the number of values below that key.
func checkTokens(tokens token.Tokens) error {
	open, paths := nesting{{}}, 0
	for _, t := range tokens {
		switch t.Type {
		case token.SequenceStartType, token.MappingStartType:
			open.push(0, "")
		case token.SequenceEndType, token.MappingEndType:
			open.closeAt(0)
		case token.CollectEntryType:
			open.closeBeyond(0)
		case token.TagType:
			if isProperty(before(t)) { // The parser nests a row of tags.
				open.push(2*t.Position.Column, "")
			}
		case token.SequenceEntryType:
			open.enter(t, 2*t.Position.Column+1, "")
		case token.MappingKeyType:
			open.enter(t, 2*t.Position.Column, cmp.Or(t.Next, t).Value)
		case token.MappingValueType:
			key := cmp.Or(t.Prev, t)
			start := keyStart(key)
			if isEntered := before(start).Type == token.MappingKeyType; !isEntered {
				open.enter(start, 2*start.Position.Column, key.Value)
			}
		}
		// A brace and its key count as two levels here, so the exact limit is left to the expander.
		if len(open) > 2*maxDepth+1 {
			return refuse(t, tooDeep, maxDepth)
		}
		if paths += open.top().path; paths > maxPathBytes {
			return refuse(t, "has keys that are too long: repeated for each value, they take more than %d MiB", maxPathBytes>>20)
		}
	}
	return nil
}

// keyStart returns the first token of a key, which may be its anchor or its tag.
func keyStart(key *token.Token) *token.Token {
	for p := key.Prev; p != nil && p.Position.Line == key.Position.Line; p = p.Prev {
		if !isProperty(p) && p.Type != token.AliasType {
			break
		}
		key = p
	}
	return key
}

// before returns the previous token that is not a comment, or an empty token.
func before(t *token.Token) *token.Token {
	for p := t.Prev; p != nil; p = p.Prev {
		if p.Type != token.CommentType {
			return p
		}
	}
	return &token.Token{}
}

// isProperty reports whether t is a tag, or the & or the name of an anchor.
func isProperty(t *token.Token) bool {
	return t.Type == token.TagType || t.Type == token.AnchorType || t.PreviousType() == token.AnchorType
}
