package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
)

// A reader should not need to know that && binds more tightly than ||.
func TestMixedConditionsHaveParentheses(t *testing.T) {
	t.Parallel()
	positions, checked := token.NewFileSet(), 0
	err := filepath.WalkDir("../../..", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && isOutsideTheSource(entry.Name()):
			return filepath.SkipDir
		case !strings.HasSuffix(path, ".go"):
			return nil
		}
		file, err := parser.ParseFile(positions, path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		checked++
		for node := range ast.Preorder(file) {
			if or := asOperation(node, token.LOR); or != nil && (asOperation(or.X, token.LAND) != nil || asOperation(or.Y, token.LAND) != nil) {
				t.Errorf("%s: got && within || without parentheses, want parentheses or named conditions", positions.Position(or.OpPos))
			}
		}
		return nil
	})
	if err != nil || checked < 100 {
		t.Errorf("got %d files and the error %v, want the whole source", checked, err)
	}
}

// isOutsideTheSource reports whether a directory holds what tools have built or fetched. Other tests may be changing it.
func isOutsideTheSource(name string) bool {
	return name == ".git" || name == "bin" || name == "dist" || name == "node_modules" || name == "testdata"
}

func asOperation(node ast.Node, operator token.Token) *ast.BinaryExpr {
	if operation, ok := node.(*ast.BinaryExpr); ok && operation.Op == operator {
		return operation
	}
	return nil
}
