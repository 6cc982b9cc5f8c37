package proc

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var linkedModule = regexp.MustCompile(`(?m)^\tdep\t(\S+)\t(\S+)`)

// MustHaveNotices fails the test unless the third-party notices in one directory have a licence for Go, and for each module that
// `go version -m` lists for the two programs in another.
func MustHaveNotices(t testing.TB, programDir, noticeDir string) {
	t.Helper()
	notices, err := os.ReadFile(filepath.Join(noticeDir, "THIRD-PARTY-NOTICES.txt"))
	if err != nil {
		t.Fatal(err)
	}
	sections := map[string]string{}
	parts := strings.Split(string(notices), "\n"+strings.Repeat("=", 80)+"\n")
	for i := 1; i+1 < len(parts); i += 2 {
		sections[parts[i]] = parts[i+1]
	}
	for _, program := range []string{"balancer", "comet"} {
		out, err := exec.CommandContext(t.Context(), "go", "version", "-m", filepath.Join(programDir, program)).Output()
		modules := linkedModule.FindAllStringSubmatch(string(out), -1)
		if err != nil || len(modules) == 0 {
			t.Fatalf("go version -m gives %v and %s, want the modules of %s", err, out, program)
		}
		firstLine, _, _ := strings.Cut(string(out), "\n")
		_, goVersion, _ := strings.Cut(firstLine, ": ")
		wanted := []string{"Go " + goVersion}
		for _, m := range modules {
			wanted = append(wanted, m[1]+" "+m[2])
		}
		for _, heading := range wanted {
			if !strings.Contains(sections[heading], "--- LICENSE") {
				t.Errorf("%s has no licence for %s, which %s links", noticeDir, heading, program)
			}
		}
	}
}
