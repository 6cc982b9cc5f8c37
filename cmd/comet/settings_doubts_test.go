package main

import (
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/program/cli"
)

func TestConfigCheckWarnsOfDoubtsWithoutFailing(t *testing.T) {
	t.Parallel()
	const liftedLimit = `rules:
  - {channel: /rooms/*, allow: [publish], who: anyone}
  - {channel: /rooms/news, allow: [publish], who: anyone, limit: {bytes: 20KB, per: 1d}}
`
	secret := strings.Repeat("c3Nz", 11)
	for _, c := range []struct {
		setting, contents, warning string
		status                     int
	}{
		{"rules-file", liftedLimit, "rule 2: limit: never applies, because rule 1 (/rooms/*)", 0},
		{"rules-file", liftedLimit + "---\nrules: []\n", "rule 2: limit: never applies", cli.ExitFailed}, // a doubt hides no mistake
		{"jwt-secret-file", secret + "\n" + secret + "\n", "has several lines", 0},
		{"jwt-secret-file", secret + "\n" + secret + " \n", "has several lines", cli.ExitFailed}, // for the blank
		{"jwt-jwks-file", `{"keys":[{"kty":"oct","k":"` + secret + `"},{"kty":"oct","k":"c3Nz"}]}`, `skipped key 2 (kid ""): a secret of 3 bytes`, 0},
	} {
		path := written(t, "file", c.contents)
		check := finish(t, "config", "--check", written(t, "comet.yaml", c.setting+": "+path+"\n"))
		got, want := check.stderr.String(), c.setting+": "+path+": "+c.warning
		isWarned := strings.HasPrefix(got, "comet config: warning: ") && strings.Contains(got, want)
		if check.status != c.status || !isWarned {
			t.Errorf("got status %d and %q, want status %d and the warning %q", check.status, got, c.status, want)
		}
	}
}
