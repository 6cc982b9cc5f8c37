// Package arch tests the few rules of ARCHITECTURE.md about what must never import what, that the files and tests which it names exist,
// and that our dependencies work for importers.
package arch

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/halleycomet/halley/"

// rule forbids imports. Each path stands for a package and all below it; ours are written without the module.
type rule struct {
	name    string
	in      []string // empty: in any package
	except  []string
	imports []string
}

var httpLibraries = []string{"github.com/valyala/fasthttp", "net/http"}

var rules = []rule{
	{name: "the balancer does not know the comet", in: []string{"balancer"}, imports: []string{"comet", "cluster/oort"}},
	{name: "the comet does not know the balancer", in: []string{"comet", "cmd/comet", "internal"}, imports: []string{"balancer"}},
	{name: "the balancer's parts get their settings from the balancer", in: []string{"balancer/internal"}, imports: []string{"balancer/settings"}},
	{
		name:    "only the node joins the comet and the cluster",
		in:      []string{"comet"},
		except:  []string{"comet/node", "comet/api", "comet/presence"},
		imports: []string{"cluster", "comet/node"},
	},
	{name: "the cluster does not know the comet or the balancer", in: []string{"cluster"}, except: []string{"cluster/oort/seti"}, imports: []string{"comet", "balancer"}},
	{name: "Seti knows only the comet's sessions", in: []string{"cluster/oort/seti"}, imports: []string{"comet/node", "comet/access", "balancer"}},
	{name: "the protocol does not know its users", in: []string{"bayeux"}, imports: []string{"balancer", "comet", "cluster"}},
	{
		name:    "libraries read no flags, variables or settings files",
		in:      []string{"balancer", "comet", "cluster", "bayeux"},
		except:  []string{"balancer/settings"},
		imports: []string{"internal/program/cli", "internal/program/startup", "github.com/spf13/pflag"},
	},
	{
		name:    "drains read and write no request, response or frame",
		in:      []string{"balancer/internal/drain"},
		imports: slices.Concat(httpLibraries, []string{"balancer/internal/upstream", "balancer/internal/headers", "balancer/internal/reply", "internal/net/wsframe"}),
	},
	{
		name:    "the protocol of moves knows no request or socket",
		in:      []string{"comet/internal/move"},
		imports: slices.Concat(httpLibraries, []string{"comet/internal/duplex", "comet/internal/park", "internal/net"}),
	},
	{
		name:    "a WebSocket's I/O knows neither Bayeux nor sessions nor moves",
		in:      []string{"comet/internal/duplex"},
		imports: slices.Concat(httpLibraries, []string{"bayeux", "comet/internal/mailbox", "comet/internal/move", "internal/web"}),
	},
	{name: "only the cluster gossips", except: []string{"cluster"}, imports: []string{"github.com/hashicorp/memberlist"}},
	{name: "the client's WebSocket is the library's", in: []string{"bayeux/client"}, imports: []string{"internal/net/wsconn", "internal/net/wsframe"}},
	{name: "servers and the crowd use our own codec", except: []string{"bayeux/client"}, imports: []string{"github.com/fasthttp/websocket"}},
	// Package panicguard asks whether it runs in a test, so that tests still fail on a panic.
	{name: "the programs have nothing of the tests", except: []string{"internal/net/panicguard"}, imports: []string{"testing", "e2e"}},
}

func (r rule) forbids(pkg, imported string) bool {
	return (len(r.in) == 0 || within(pkg, r.in)) && !within(pkg, r.except) && within(imported, r.imports)
}

func within(pkg string, trees []string) bool {
	return slices.ContainsFunc(trees, func(tree string) bool { return pkg == tree || strings.HasPrefix(pkg, tree+"/") })
}

// imports returns what each package of ours imports, of those that the programs, the public packages and the examples
// are made of.
func imports(t *testing.T) map[string][]string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", "list", "-deps", "-f", `{{.ImportPath}} {{join .Imports " "}}`,
		"./cmd/...", "./examples/...", "./balancer", "./bayeux/...", "./cluster/...", "./comet/...")
	cmd.Dir = "../../.."
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v\n%s", err, &stderr)
	}
	all := map[string][]string{}
	for line := range strings.Lines(string(out)) {
		if strings.HasPrefix(line, module) {
			paths := strings.Fields(strings.ReplaceAll(line, module, ""))
			all[paths[0]] = paths[1:]
		}
	}
	return all
}

func TestImports(t *testing.T) {
	all := imports(t)
	if !slices.Contains(all["cmd/balancer"], "balancer") {
		t.Fatalf("go list was not understood: %v", all)
	}
	for pkg, list := range all {
		for _, imported := range list {
			for _, r := range rules {
				if r.forbids(pkg, imported) {
					t.Errorf("%s imports %s, but %s", pkg, imported, r.name)
				}
			}
		}
	}
}

func TestRules(t *testing.T) {
	for _, c := range []struct {
		pkg, imported string
		forbidden     bool
	}{
		{"balancer/internal/fleet", "comet/access", true},
		{"balancer/internal/fleet", "cluster", false},
		{"comet", "cluster/oort", true},
		{"comet/access", "comet/node", true},
		{"comet/node", "cluster/oort", false},
		{"comet/node", "balancer", true},
		{"comet/node", "internal/program/startup", true},
		{"cluster/oort", "comet", true},
		{"bayeux/client", "comet", true},
		{"comet/access", "internal/program/cli", true},
		{"cmd/comet", "internal/program/cli", false},
		{"balancer/settings", "internal/program/cli", false},
		{"balancer", "internal/program/cli", true},
		{"balancer/internal/fleet", "balancer/settings", true},
		{"cmd/comet", "balancer/settings", true},
		{"internal/program/startup", "balancer/settings", true},
		{"internal/program/startup", "github.com/hashicorp/memberlist", true},
		{"cluster", "github.com/hashicorp/memberlist", false},
		{"internal/crowd", "github.com/fasthttp/websocket", true},
		{"bayeux/client", "github.com/fasthttp/websocket", false},
		{"bayeux/client", "internal/net/wsconn", true},
		{"cmd/balancer/internal/demo", "comet", false},
		{"balancer/internal/drain", "github.com/valyala/fasthttp", true},
		{"balancer/internal/drain", "balancer/internal/fleet", false},
		{"comet/internal/move", "internal/net/wsframe", true},
		{"comet/internal/duplex", "bayeux", true},
	} {
		if got := slices.ContainsFunc(rules, func(r rule) bool { return r.forbids(c.pkg, c.imported) }); got != c.forbidden {
			t.Errorf("%s imports %s: forbidden %v, want %v", c.pkg, c.imported, got, c.forbidden)
		}
	}
}
