//go:build e2e

package docker

import (
	"maps"
	"slices"
	"strings"
)

// checkKeys asserts that each service has its own keys and no others, and that no log shows one. It returns them by file.
func (p *project) checkKeys() map[string]string {
	p.t.Helper()
	keys := map[string]string{}
	for service, want := range map[string][]string{
		"balancer": {"keys/admin/key", "keys/cluster/key"},
		"comet":    {"keys/cluster/key", "keys/oort/key"},
		"store":    {"keys/oort/key"},
	} {
		id := p.containers(service)[0]
		log := docker(p.t, "logs", id)
		var files []string
		for line := range strings.FieldsSeq(p.shell("cd '" + p.t.TempDir() + "'; docker cp " + id + ":/keys .; grep -r . keys | sort")) {
			file, key, _ := strings.Cut(line, ":")
			files, keys[file] = append(files, file), key
			if strings.Contains(log, key) {
				p.t.Errorf("the log of the %s shows %s", service, file)
			}
		}
		if !slices.Equal(files, want) {
			p.t.Errorf("the %s has %v, want %v", service, files, want)
		}
	}
	if len(slices.Compact(slices.Sorted(maps.Values(keys)))) != 3 {
		p.t.Errorf("want three different keys: %v", keys)
	}
	if env := docker(p.t, "inspect", "--format", "{{.Config.Env}}", p.containers("balancer")[0]); strings.Contains(env, "HALLEY_OORT_SECRET") {
		p.t.Error("the balancer would get the store's secret from .env")
	}
	return keys
}
