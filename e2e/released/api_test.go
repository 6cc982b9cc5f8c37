//go:build e2e

package released

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/halleycomet/halley/"

// promised matches the names that docs/reference/upgrade.md promises to keep. The manual sends its readers to the go doc of
// most public packages, so all that those export counts as shown.
var promised = regexp.MustCompile(`^(bayeux|comet|cluster/oort/(seti|object))[/.]|^cluster(/oort)?\.(Config(\.\w+)?|DefaultConfig|Cloud)$`)

// isPromised reports whether a line of the list is about such a name.
func isPromised(line string) bool {
	name := strings.NewReplacer("(*", "", ")", "").Replace(strings.Fields(line)[1])
	return promised.MatchString(name)
}

// A program that uses everything on the list, with the types that stand there, still compiles. So aliases and moves
// are no matter.
func TestAPI(t *testing.T) {
	t.Parallel()
	const list = "api.txt"
	compiled := compile(t, source)
	if *update {
		write(t, list, slices.DeleteFunc(exported(t, compiled), func(line string) bool { return !isPromised(line) }))
	}
	lines := read(t, list)
	for i, why := range compiled.check(t, lines) {
		complain(t, list, lines[i], why)
	}
}

// compiled is what the compiler knows of a module's public packages.
type compiled struct {
	public   []string // import paths
	importer types.Importer
	files    *token.FileSet
}

// compile has the packages compiled that others can import.
func compile(t *testing.T, dir string) compiled {
	t.Helper()
	c := compiled{files: token.NewFileSet()}
	for line := range strings.Lines(golist(t, dir, "-f", "{{.Name}} {{.ImportPath}}", "./...")) {
		name, path, _ := strings.Cut(strings.TrimSpace(line), " ")
		first, _, _ := strings.Cut(strings.TrimPrefix(path, module), "/")
		if name != "main" && !strings.Contains(path, "/internal/") && first != "e2e" && first != "examples" && first != "testdata" {
			c.public = append(c.public, path)
		}
	}
	exports := map[string]string{}
	for line := range strings.Lines(golist(t, dir, append([]string{"-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}"}, c.public...)...)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		exports[path] = file
	}
	c.importer = importer.ForCompiler(c.files, "gc", func(path string) (io.ReadCloser, error) {
		if exports[path] == "" {
			return nil, errors.New("there is no such package")
		}
		return os.Open(exports[path])
	})
	return c
}

func golist(t *testing.T, dir string, args ...string) string {
	t.Helper()
	cmd := exec.Command("go", append([]string{"list"}, args...)...)
	cmd.Dir = dir
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v\n%s", err, stderr.String())
	}
	return string(out)
}

// exported lists what the packages export, a line each: "func balancer.New func(...)". Packages are written with their
// paths, those of this module without its name.
func exported(t *testing.T, c compiled) []string {
	t.Helper()
	var packages []*types.Package
	for _, path := range c.public {
		p, err := c.importer.Import(path)
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		packages = append(packages, p)
	}
	spell := speller(packages)
	var lines []string
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	for _, p := range packages {
		for _, name := range p.Scope().Names() {
			o := p.Scope().Lookup(name)
			if !o.Exported() {
				continue
			}
			name = short(p) + "." + name
			switch o := o.(type) {
			case *types.Const:
				add("const %s %s", name, spell(o.Type()))
			case *types.Var:
				add("var %s %s", name, spell(o.Type()))
			case *types.Func:
				typ, of := instance(t, o.Type(), o.Signature().TypeParams())
				add("func %s%s %s", name, of, spell(typ))
			case *types.TypeName:
				typ := o.Type()
				if named, ok := typ.(*types.Named); ok {
					var of string
					typ, of = instance(t, typ, named.TypeParams())
					name += of
				}
				exportedType(typ, name, spell, add)
			}
		}
	}
	return lines
}

// instance takes something generic for what it is with int. The list of arguments has no spaces, since it becomes part of a name.
func instance(t *testing.T, typ types.Type, params *types.TypeParamList) (types.Type, string) {
	t.Helper()
	if params.Len() == 0 {
		return typ, ""
	}
	args := slices.Repeat([]types.Type{types.Typ[types.Int]}, params.Len())
	typ, err := types.Instantiate(nil, typ, args, true)
	if err != nil {
		t.Fatal(err)
	}
	return typ, "[" + strings.Repeat("int,", params.Len()-1) + "int]"
}

func exportedType(t types.Type, name string, spell func(types.Type) string, add func(string, ...any)) {
	switch u := t.Underlying().(type) {
	case *types.Interface:
		add("type %s %s", name, spell(u))
		return
	case *types.Struct:
		add("type %s struct", name)
		for f := range u.Fields() {
			if f.Exported() {
				add("field %s.%s %s", name, f.Name(), spell(f.Type()))
			}
		}
	default:
		add("type %s %s", name, spell(u))
	}
	value := types.NewMethodSet(t)
	for m := range types.NewMethodSet(types.NewPointer(t)).Methods() {
		if f := m.Obj().(*types.Func); f.Exported() {
			receiver := "(*" + name + ")"
			if value.Lookup(f.Pkg(), f.Name()) != nil {
				receiver = name
			}
			add("method %s.%s %s", receiver, f.Name(), spell(types.NewSignatureType(nil, nil, nil, f.Signature().Params(), f.Signature().Results(), f.Signature().Variadic())))
		}
	}
}

func short(p *types.Package) string { return strings.TrimPrefix(p.Path(), module) }

// hidden stands for a type that others cannot name.
const hidden = "hidden"

// unnamed is what the compiler calls results without names.
var unnamed = regexp.MustCompile(`#rv\d+ `)

// speller writes types as others can name them: one that an internal package declares by its public alias.
func speller(packages []*types.Package) func(types.Type) string {
	aliases := map[string]string{}
	for _, p := range packages {
		for _, name := range p.Scope().Names() {
			if o, ok := p.Scope().Lookup(name).(*types.TypeName); ok && o.Exported() && o.IsAlias() {
				aliases[types.TypeString(types.Unalias(o.Type()), short)] = short(p) + "." + name
			}
		}
	}
	return func(t types.Type) string {
		text := qualified.ReplaceAllStringFunc(unnamed.ReplaceAllString(types.TypeString(t, short), ""), func(name string) string {
			return cmp.Or(aliases[name], name)
		})
		if strings.Contains(text, "internal/") {
			return hidden
		}
		return text
	}
}

// qualified is a package's path before a name that it exports.
var qualified = regexp.MustCompile(`((?:\w[\w.-]*/)*[\w-]+)\.([A-Z]\w*)`)

// check compiles a use of each line and returns what is wrong with them, by their indexes.
func (c compiled) check(t *testing.T, lines []string) map[int]string {
	t.Helper()
	ours, imports := map[string]bool{}, map[string]string{}
	for _, line := range lines {
		ours[qualified.FindStringSubmatch(line)[1]] = true
	}
	// A package has its whole path for a name, so that two never have the same.
	local := func(text string) string {
		return qualified.ReplaceAllStringFunc(text, func(s string) string {
			m := qualified.FindStringSubmatch(s)
			name := "p_" + strings.Map(func(r rune) rune {
				if strings.ContainsRune("./-", r) {
					return '_'
				}
				return r
			}, m[1])
			imports[name] = m[1]
			if ours[m[1]] {
				imports[name] = module + m[1]
			}
			return name + "." + m[2]
		})
	}
	var uses strings.Builder
	for _, line := range lines {
		uses.WriteString(use(t, local(line)) + "\n")
	}
	var head strings.Builder
	head.WriteString("package uses;")
	for name, path := range imports {
		fmt.Fprintf(&head, "import %s %q;", name, path)
	}
	f, err := parser.ParseFile(c.files, "uses.go", head.String()+"\n"+uses.String(), parser.SkipObjectResolution)
	if err != nil {
		t.Fatalf("a line of the list cannot be read: %v", err)
	}
	wrong := map[int]string{}
	config := types.Config{Importer: c.importer, Error: func(err error) {
		var e types.Error
		if !errors.As(err, &e) {
			t.Fatal(err)
		}
		at, why := c.files.Position(e.Pos).Line-2, e.Msg
		for name, path := range imports {
			why = strings.ReplaceAll(why, name+".", strings.TrimPrefix(path, module)+".")
		}
		if at < 0 {
			t.Error(why)
		} else if wrong[at] == "" {
			wrong[at] = why
		}
	}}
	_, _ = config.Check("uses", c.files, []*ast.File{f}, nil) // every error has been given to the function above
	return wrong
}

// use is a declaration that compiles as long as the line holds.
func use(t *testing.T, line string) string {
	t.Helper()
	kind, rest, _ := strings.Cut(line, " ")
	name, typ, ok := strings.Cut(rest, " ")
	if !ok {
		t.Fatalf("line %q", line)
	}
	owner, member := name[:strings.LastIndexByte(name, '.')], name[strings.LastIndexByte(name, '.')+1:]
	switch {
	case typ == hidden && (kind == "field" || kind == "method"):
		return "var _ = new(" + strings.Trim(owner, "(*)") + ")." + member
	case typ == hidden:
		return "var _ = " + name
	case kind == "const" && strings.HasPrefix(typ, "untyped "):
		return "const _ = " + name
	case kind == "const":
		return "const _ " + typ + " = " + name
	case kind == "var":
		return "var _ *" + typ + " = &" + name
	case kind == "func":
		return "var _ " + typ + " = " + name
	case kind == "field":
		return "var _ *" + typ + " = &new(" + owner + ")." + member
	case kind == "method" && strings.HasPrefix(owner, "(*"):
		return "var _ interface{" + member + strings.TrimPrefix(typ, "func") + "} = new(" + strings.Trim(owner, "(*)") + ")"
	case kind == "method":
		return "var _ interface{" + member + strings.TrimPrefix(typ, "func") + "} = *new(" + owner + ")"
	case kind == "type" && typ == "struct":
		return "var _ = " + name + "{}"
	case kind == "type" && isConstraint(typ):
		// Every type that satisfied the constraint still does.
		return "func _[T " + typ + "]() { type of[U " + name + "] struct{}; var _ of[T] }"
	case kind == "type" && strings.HasPrefix(typ, "interface"):
		// What has the methods of the release is one, and nothing else.
		return "var _ " + name + " = (" + typ + ")(nil); var _ " + typ + " = " + name + "(nil)"
	case kind == "type":
		return "var _ = " + name + "(*new(" + typ + ")); var _ = (" + typ + ")(*new(" + name + "))"
	}
	t.Fatalf("line %q: unknown kind", line)
	return ""
}

// isConstraint reports whether an interface lists types, so that no variable can have it.
func isConstraint(typ string) bool {
	return strings.HasPrefix(typ, "interface") && strings.ContainsAny(typ, "~|")
}
