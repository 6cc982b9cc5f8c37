package peer

import (
	"cmp"
	"os"
	"path"
	"reflect"
	"runtime"
	"strings"
	"testing"
)

// javaScriptVar names the variable that chooses another project for [JavaScript]. The tests of halley.js read it too.
const javaScriptVar = "HALLEY_TEST_COMETD_JS"

// OlderJavaScript are the projects with the older versions of CometD's JavaScript client. They are tested only with the
// tag full.
var OlderJavaScript = []string{"node5", "node7", "node8"}

// JavaScript returns the project of CometD's JavaScript client. It is the current version, except within [Repeat].
func JavaScript() string { return cmp.Or(os.Getenv(javaScriptVar), "node9") }

// Repeat runs top-level tests again, as subtests in which [JavaScript] is another project. The calling test must not be
// parallel, so that no other test sees that project.
func Repeat(t *testing.T, project string, tests ...func(*testing.T)) {
	t.Run(project, func(t *testing.T) {
		t.Setenv(javaScriptVar, project)
		for _, test := range tests {
			function := runtime.FuncForPC(reflect.ValueOf(test).Pointer())
			t.Run(strings.TrimPrefix(path.Ext(function.Name()), "."), test)
		}
	})
}
