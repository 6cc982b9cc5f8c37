//go:build e2e

package demopage

import (
	"bytes"
	"os/exec"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// What the page says is computed by scripts that need no browser: testdata/sentences.js tells what they are to say.
func TestSentences(t *testing.T) {
	testenv.Need(t, "node")
	var program bytes.Buffer
	for _, file := range []string{"words", "account", "heard", "chat"} {
		body, err := files.ReadFile("page/" + file + ".js")
		if err != nil {
			t.Fatal(err)
		}
		program.Write(body)
	}
	program.WriteString("\nrequire('./testdata/sentences.js')({ time, many, inAList, calm, ofTab, ofDown, ofFault, newsFor, ofKind, Account, aLine, aTab, laterOf });\n")
	node := exec.CommandContext(t.Context(), "node", "-")
	node.Stdin = &program
	if out, err := node.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
