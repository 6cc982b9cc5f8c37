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
// a public alias.
func TestEveryExportedTypeCanBeNamed(t *testing.T) {
	t.Parallel()
	if *update {
		t.Skip("a release cannot be changed")
	}
	for _, line := range exported(t, compile(t, source)) {
		if strings.HasSuffix(line, " "+hidden) || unexported.MatchString(line) {
			t.Errorf("others cannot name a type in this: %s", line)
		}
	}
}
