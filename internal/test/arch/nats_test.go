package arch

import (
	"slices"
	"testing"
)

// NATS adds half to the size of a program, so only those who ask for it get it.
func TestOnlyTheStoreLinksNATS(t *testing.T) {
	const client, server = "comet/store/jetstream", "internal/store/engine"
	const shared, files, commands = "internal/store/natslog", "internal/store/logfiles", "internal/store/backup"
	rules := []rule{
		{name: "only the store speaks NATS", except: []string{client, server, shared, commands}, imports: []string{"github.com/nats-io"}},
		{name: "only the store knows its stream", except: []string{client, server, files, commands, "cmd/comet"}, imports: []string{shared, files}},
		{name: "only the engine has the NATS server", except: []string{server}, imports: []string{"github.com/nats-io/nats-server"}},
		{name: "only programs choose a store", except: []string{"cmd", "examples"}, imports: []string{client, server, commands}},
	}
	all := imports(t)
	if !slices.Contains(all[client], "github.com/nats-io/nats.go") {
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
