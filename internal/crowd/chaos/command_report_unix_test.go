//go:build unix

package chaos

import (
	"fmt"
	"io"
	"strings"
	"testing"
)

func TestReportOfACommandThatLosesEveryLine(t *testing.T) {
	t.Parallel()
	r := &Report{ByCommand: true}
	const want = "nothing was delivered that the command of --publish-with was given"
	if got := fmt.Sprint(r.Verdict(nil)); !strings.Contains(got, want) {
		t.Errorf("got the verdict %q, want %q", got, want)
	}
}

func TestReportSaysThatItIncludesTheCommand(t *testing.T) {
	t.Parallel()
	r := runThrough(t.Context(), t, "cat", func(*Config) {})
	for form, write := range map[string]func(io.Writer) error{"text": r.Write, "HTML": r.WriteHTML} {
		var out strings.Builder
		if err := write(&out); err != nil || !strings.Contains(out.String(), commandNotice) {
			t.Errorf("%s: got %.300q and the error %v, want %q", form, &out, err, commandNotice)
		}
	}
}
