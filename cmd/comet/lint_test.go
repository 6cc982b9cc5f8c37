package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/program/cli"
)

func TestDoubtfulValuesStartButFailTheCheck(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, "comet.yaml")
	text := `durable-channels:
  - /orders/**
  - /inbox/{sub}
presence-channels: /a/* /b/*
lazy-channels: [/ticks/*=1s, /order-*=1s]
oort-channels: /news/#
user-claim: '"sub"'
jwt-fields: token jwt
path: /cometd/*
store-max-age: 7d
store-max-bytes: 20MB
store-dir: ` + dir
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	check, running := finish(t, "config", "--check", path), start(t, nil, nil, "--config", path, "--listen", "127.0.0.1:0")
	if check.status != cli.ExitFailed || !strings.Contains(check.stderr.String(), "7 mistakes") {
		t.Errorf("status %d: %s", check.status, check.stderr)
	}
	for _, want := range []string{
		`:3: durable-channels: "/inbox/{sub}"`, ":4: presence-channels", `:5: lazy-channels: "/order-*"`,
		":6: oort-channels", ":7: user-claim", ":8: jwt-fields", ":9: path",
	} {
		check.says(check.stderr, want)
		running.says(running.stderr, "warning: "+path+want)
	}
	running.says(running.stderr, `"listening"`)
}

func TestLintURL(t *testing.T) {
	t.Parallel()
	for text, good := range map[string]bool{"http://a/x http://b/x": false, "https://a;https://b": false, "https://a/?b=https://c": true, "My App": true} {
		if err := lintURL(text); (err == nil) != good {
			t.Errorf("%s: %v", text, err)
		}
	}
}
