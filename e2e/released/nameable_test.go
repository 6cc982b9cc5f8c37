//go:build e2e

package released

import (
	"regexp"
	"strings"
	"testing"
)

// unexported is a package's path before a name that it keeps to itself.
var unexported = regexp.MustCompile(`\w\.[a-z]\w*($|[^\w./-])`)

// Others can write down the type of every exported field, function and variable: none is unexported, or internal without
// a public alias. The balancer's settings are no API, and are importable only because cmd/balancer needs them.
func TestEveryExportedTypeCanBeNamed(t *testing.T) {
	t.Parallel()
	if *update {
		t.Skip("a release cannot be changed")
	}
	for _, line := range exported(t, compile(t, source)) {
		isAPI := !strings.HasPrefix(strings.Fields(line)[1], "balancer/settings.")
		if isAPI && (strings.HasSuffix(line, " "+hidden) || unexported.MatchString(line)) {
			t.Errorf("others cannot name a type in this: %s", line)
		}
	}
}
