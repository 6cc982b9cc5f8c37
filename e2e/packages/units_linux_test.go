//go:build e2e

package packages

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// unitValues returns the values of a key in the unit of a service, such as halley-comet.
func unitValues(t *testing.T, service, key string) (values []string) {
	t.Helper()
	for line := range strings.Lines(readFile(t, "deploy/systemd/"+service+".service")) {
		if value, ok := strings.CutPrefix(line, key+"="); ok {
			values = append(values, strings.Fields(value)...)
		}
	}
	return values
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../..", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// The manual's settings have relative file names, such as "rules-file: rules.yaml". By default, systemd runs a service in /.
func TestServicesRunBesideTheirSettings(t *testing.T) {
	for _, service := range []string{"halley-balancer", "halley-comet", "halley-store"} {
		// Without the "-", a missing directory would be a failure that systemd retries for ever.
		if got := unitValues(t, service, "WorkingDirectory"); !slices.Equal(got, []string{"-/etc/halley"}) {
			t.Errorf("%s has WorkingDirectory=%v", service, got)
		}
	}
}

// With ProtectSystem=strict, a service can write only to the directories that its unit declares.
func TestServicesCanWriteWhereTheManualSays(t *testing.T) {
	rows := regexp.MustCompile("(?m)^\\| (`halley-.*`) \\| (/var/\\S+) \\|").FindAllStringSubmatch(readFile(t, "docs/reference/systemd.md"), -1)
	if len(rows) < 3 {
		t.Fatalf("found only these writable directories in the manual: %q", rows)
	}
	keys := map[string]string{"/var/lib": "StateDirectory", "/var/log": "LogsDirectory"}
	for _, row := range rows {
		dir := row[2]
		for service := range strings.SplitSeq(strings.ReplaceAll(row[1], "`", ""), " or ") {
			if !slices.Contains(unitValues(t, service, keys[path.Dir(dir)]), path.Base(dir)) {
				t.Errorf("%s cannot write to %s", service, dir)
			}
		}
	}
}
