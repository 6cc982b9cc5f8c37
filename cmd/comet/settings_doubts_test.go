package main

import (
	"context"
	"math"
	"runtime/debug"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/test/testenv"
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
		{"jwt-jwks-file", `{"keys":[{"kty":"oct","k":"` + secret + `"},{"kty":"oct","k":"c3Nz"}]}`, `skipped key 2 (kid ""): a secret of 3 bytes`, 0},
	} {
		path := written(t, "file", c.contents)
		settings := c.setting + ": " + path + "\n"
		if c.setting != "rules-file" {
			settings += "rules-file: " + testenv.OpenRules(t) + "\n"
		}
		check := finish(t, "config", "--check", written(t, "comet.yaml", settings))
		got, want := check.stderr.String(), c.setting+": "+path+": "+c.warning
		isWarned := strings.HasPrefix(got, "comet config: warning: ") && strings.Contains(got, want)
		if check.status != c.status || !isWarned {
			t.Errorf("got status %d and %q, want status %d and the warning %q", check.status, got, c.status, want)
		}
	}
}

func TestConfigCheckSaysWhatCannotBeMeant(t *testing.T) {
	t.Parallel()
	rules := written(t, "rules.yaml", "rules: [{channel: /a, allow: [subscribe], who: anyone}]\n")
	for settings, want := range map[string]string{
		"store-max-age: 2592000": "store-max-age: 2592000 without a unit is milliseconds, so this is 43 minutes 12 seconds; " +
			"write 30d for 30 days, or 2592s to keep the value",
		"store-max-age: 31536000":                             "so this is 8 hours 45 minutes 36 seconds; write 365d",
		"store-max-age: 30d":                                  "",
		"{timeout: 20000, maxInterval: 10000}":                "",
		"browser-cookie-max-age: 2592000":                     "",
		"lazy-channels: [/news=1d]":                           "",
		"browser-cookie-max-age: 1500ms":                      "not a duration in whole seconds",
		"listen: 0.0.0.0:8081":                                "without rules-file, so anybody who reaches it may subscribe and publish to every channel",
		"{listen: '0.0.0.0:8081', rules-file: " + rules + "}": "",
		"rules-file: " + written(t, "rules.yaml", "rules:\n\u00a0 - channel: /a\n"): "line 2: contains a no-break space",
	} {
		got := finish(t, "config", "--check", written(t, "comet.yaml", settings+"\n")).stderr.String()
		if !strings.Contains(got, want) || (want == "" && got != "") {
			t.Errorf("%s: got %q, want %q", settings, got, want)
		}
	}
}

// loaded returns the settings that the command serve reads from its flags.
func loaded(t *testing.T, args ...string) (set *settings) {
	t.Helper()
	p := &cli.Program{Default: "serve", Commands: []cli.Command{{Name: "serve", Declare: func(s *cli.Settings) cli.Action {
		declared := declareServe(s)
		return cli.Action{Run: func(context.Context, cli.Call) error {
			set = declared
			return nil
		}}
	}}}}
	var said strings.Builder
	if p.Run(t.Context(), cli.Call{Args: args, Stderr: &said, LookupEnv: func(string) (string, bool) { return "", false }}) != 0 {
		t.Fatal(said.String())
	}
	return set
}

func TestCookieAgeTakesUnits(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]int{"30d": 2592000, "2592000": 2592000, "-1": -1, "0": 0} {
		if got := loaded(t, "--browser-cookie-max-age="+text).comet.Cookie.MaxAge; got != want {
			t.Errorf("%s: got %d seconds, want %d", text, got, want)
		}
	}
}

func TestQueuesFitIntoTheMemoryLimit(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		flags       string
		limit, want int64
	}{
		{"", math.MaxInt64, 1 << 30},
		{"", 4 << 30, 1 << 30},
		{"", 512 << 20, 256 << 20},
		{"--max-total-queue-bytes=1GiB", 512 << 20, 1 << 30},
		{"--max-queue-bytes=300MiB", 512 << 20, 300 << 20},
	} {
		set := loaded(t, strings.Fields(c.flags)...)
		core, warnings := observer.New(zap.WarnLevel)
		set.fitQueuesIntoMemory(c.limit, zap.New(core))
		if got := int64(set.comet.MaxTotalQueueBytes); got != c.want || (warnings.Len() > 0) != (got > c.limit) {
			t.Errorf("%+v: got %d, and %d warnings", c, got, warnings.Len())
		}
	}
}

// The memory limit belongs to the process, so this test has one of its own.
func TestServeFollowsTheMemoryLimit(t *testing.T) {
	testenv.Alone(t, func(t *testing.T) {
		t.Setenv("GOMEMLIMIT", "256MiB")
		debug.SetMemoryLimit(256 << 20) // the runtime reads the variable only when it starts
		testenv.Run(t, func(t *testing.T) {
			server := lone(t)
			server.says(server.stderr, `"msg":"max-total-queue-bytes follows the memory limit","bytes":134217728`)
		})
	})
}

func TestVariableInQuotesIsNamedWithoutItsValue(t *testing.T) {
	t.Parallel()
	env := []string{`HALLEY_API_TOKEN="` + jwtSecret + `"`, "HALLEY_ORIGINS='https://shop.example'\r", `HALLEY_ADMIN_TOKEN="` + jwtSecret}
	check := start(t, env, nil, "config", "--check", written(t, "comet.yaml", "name: a"))
	check.wait()
	got := check.stderr.String()
	namesBoth := strings.Contains(got, "HALLEY_API_TOKEN: the quotes") && strings.Contains(got, "HALLEY_ORIGINS: the quotes")
	if !namesBoth || strings.Count(got, "the quotes") != 2 || strings.Contains(got, jwtSecret) {
		t.Errorf("got %q, want one warning for each variable in quotes, and no secret", got)
	}
}
