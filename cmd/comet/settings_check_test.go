package main

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

// Every mistake is told at once, with its setting and where it was made.
func TestMistakesAreAllReported(t *testing.T) {
	for _, c := range []struct {
		name string
		env  []string
		args []string
		says []string
		not  []string
	}{
		{
			name: "addresses, path, URL, an unknown flag",
			args: []string{"--listen", "127.0.0.1:notaport", "--gossip", "127.0.0.1:99999", "--admin", "x", "--url", "://", "--path", "no-slash", "--wrong"},
			says: []string{"--listen: ", "--gossip: ", "--admin: ", "--url: ", "--path: ", "--wrong: "},
			not:  []string{"\n  url: ", "\n  gossip: ", "cluster:", "Bind", "URL:"},
		},
		{
			name: "environment",
			env:  []string{"HALLEY_LISTEN=nonsense", "HALLEY_CLUSTER_KEY=short", "HALLEY_TIMEOUT=soon", "HALLEY_GOSSIP=127.0.0.1:0"},
			says: []string{"HALLEY_LISTEN: ", "HALLEY_CLUSTER_KEY: ", "HALLEY_TIMEOUT: "},
			not:  []string{"short"},
		},
		{
			name: "of the comet",
			args: []string{"--timeout", "0", "--max-queue", "-1", "--browser-cookie-same-site", "None", "--origins", "nonsense://", "--duplicate-meta-connect-http-response-code", "200"},
			says: []string{"--timeout: ", "--max-queue: ", "--browser-cookie-same-site: ", "--origins: ", "--duplicate-meta-connect-http-response-code: "},
		},
		{
			name: "of presence",
			args: []string{"--presence-channels", "/rooms/*,/presence/x"},
			says: []string{"--presence-channels: ", `"/presence/x"`},
		},
		{
			name: "of the links",
			args: []string{"--oort", "http://127.0.0.1:1/cometd,nowhere", "--oort-channels", "/ok,/meta/x", "--name", "no spaces here", "--gossip", "127.0.0.1:0"},
			says: []string{"--oort: ", `"nowhere"`, "--oort-channels: ", `"/meta/x"`, "--name: "},
			not:  []string{"Static", "Channels:"},
		},
		{
			name: "of the gossip",
			args: []string{"--gossip", "127.0.0.1:0", "--join", "127.0.0.1", "--gossip-advertise", "0.0.0.0:1"},
			says: []string{"--join: ", "--gossip-advertise: "},
			not:  []string{"Join", "Advertise:"},
		},
		{
			name: "of networks and aliases",
			args: []string{"--gossip", "10.1.0.0/99:1", "--url", "http://[fd00::/64]:80/cometd,nowhere"},
			says: []string{"--gossip: ", "is not a network", "--url: ", `"nowhere"`},
			not:  []string{"Bind", "Aliases"},
		},
		{
			name: "gossip settings without gossip",
			args: []string{"--join", "127.0.0.1:1", "--gossip-advertise", "127.0.0.1:1"},
			says: []string{"--join: has no effect without --gossip", "--gossip-advertise: has no effect without --gossip"},
		},
		{
			name: "no name",
			args: []string{"--name", ""},
			says: []string{"--name: is missing"},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := start(t, c.env, nil, append([]string{"serve"}, c.args...)...)
			if status := got.wait(); status != 2 {
				t.Errorf("status %d", status)
			}
			for _, text := range c.says {
				if !strings.Contains(got.stderr.String(), text) {
					t.Errorf("no word of %q:\n%s", text, got.stderr)
				}
			}
			for _, text := range c.not {
				if strings.Contains(got.stderr.String(), text) {
					t.Errorf("speaks of %q:\n%s", text, got.stderr)
				}
			}
		})
	}
}

func TestKeysThatAreNeeded(t *testing.T) {
	key := "HALLEY_CLUSTER_KEY=" + base64.StdEncoding.EncodeToString(make([]byte, 32))
	const secret, token = "HALLEY_OORT_SECRET=s", "HALLEY_ADMIN_TOKEN=t"
	for _, c := range []struct {
		name    string
		env     []string
		args    []string
		missing []string
	}{
		{"loopback alone", nil, nil, nil},
		{"loopback in a cloud", nil, []string{"--gossip", "127.0.0.1:0", "--oort", "http://localhost:1/cometd"}, []string{"OORT_SECRET"}},
		{"loopback of IPv6", []string{secret}, []string{"--listen", "[::1]:0", "--gossip", "[::1]:0"}, nil},
		{"alone for all to reach", nil, []string{"--listen", "0.0.0.0:0"}, nil},
		{"listen", nil, []string{"--listen", "0.0.0.0:0", "--gossip", "127.0.0.1:0"}, []string{"CLUSTER_KEY", "OORT_SECRET"}},
		{"listen without a host", nil, []string{"--listen", ":0", "--gossip", "127.0.0.1:0"}, []string{"CLUSTER_KEY", "OORT_SECRET"}},
		{"gossip", nil, []string{"--gossip", "192.0.2.1:0"}, []string{"CLUSTER_KEY", "OORT_SECRET"}},
		{"gossip on every interface", nil, []string{"--gossip", "0.0.0.0:0"}, []string{"CLUSTER_KEY", "OORT_SECRET"}},
		{"gossip-advertise", nil, []string{"--gossip", "127.0.0.1:0", "--gossip-advertise", "192.0.2.1:7946"}, []string{"CLUSTER_KEY", "OORT_SECRET"}},
		{"url", nil, []string{"--gossip", "127.0.0.1:0", "--url", "http://comet.example/cometd"}, []string{"CLUSTER_KEY", "OORT_SECRET"}},
		{"gossip by a network", nil, []string{"--gossip", "10.1.0.0/16:0"}, []string{"CLUSTER_KEY", "OORT_SECRET"}},
		{"an alias", nil, []string{"--gossip", "127.0.0.1:0", "--url", "http://127.0.0.1/cometd,http://comet.example/cometd"}, []string{"CLUSTER_KEY", "OORT_SECRET"}},
		{"all there, by a network", []string{key, secret}, []string{"--listen", "10.1.0.0/16:0", "--gossip", "eth1:0", "--gossip-advertise", "10.1.0.0/16:0", "--url", "http://10.1.0.0/16:80/cometd"}, nil},
		{"a name may be anybody", nil, []string{"--listen", "comet.example:0", "--gossip", "127.0.0.1:0"}, []string{"CLUSTER_KEY", "OORT_SECRET"}},
		{"oort only", nil, []string{"--oort", "http://192.0.2.1/cometd"}, []string{"OORT_SECRET"}},
		{"listen, oort only", nil, []string{"--listen", "0.0.0.0:0", "--oort", "http://127.0.0.1:1/cometd"}, []string{"OORT_SECRET"}},
		{"the other key", []string{key}, []string{"--listen", "0.0.0.0:0", "--gossip", "127.0.0.1:0"}, []string{"OORT_SECRET"}},
		{"the other secret", []string{secret}, []string{"--listen", "0.0.0.0:0", "--gossip", "127.0.0.1:0"}, []string{"CLUSTER_KEY"}},
		{"all there", []string{key, secret, token}, []string{"--listen", "0.0.0.0:0", "--gossip", "0.0.0.0:0", "--admin", "0.0.0.0:0"}, nil},
		{"admin", nil, []string{"--admin", "0.0.0.0:0"}, []string{"ADMIN_TOKEN"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			// "config --check" would do, but for the flags: a second mistake keeps serve from starting.
			got := start(t, c.env, nil, append([]string{"serve", "--name", "a", "--timeout", "never"}, c.args...)...)
			got.wait()
			said := got.stderr.String()
			for _, name := range []string{"CLUSTER_KEY", "OORT_SECRET", "ADMIN_TOKEN"} {
				want := false
				for _, m := range c.missing {
					want = want || m == name
				}
				if strings.Contains(said, "HALLEY_"+name+": missing") != want {
					t.Errorf("HALLEY_%s: want it to be missed: %v\n%s", name, want, said)
				}
			}
			if n := strings.Count(said, "\n") - strings.Count(said, ": warning: "); len(c.missing) == 0 && n > 2 {
				t.Errorf("more than one mistake:\n%s", said)
			}
		})
	}
}

func TestCheckLooksIntoTheOtherFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	cert, key := tlstest.New(t).Pair(t, dir, time.Now().Add(-time.Minute))
	rules, settings := filepath.Join(dir, "rules.yaml"), filepath.Join(dir, "comet.yaml")
	for path, text := range map[string]string{
		rules:    "rules: [{channel: /a, allow: [publish], claims: [{name: n, equals: 0123}]}]\n",
		settings: fmt.Sprintf("rules-file: %q\ntls-cert: %q\ntls-key: %q\n", rules, cert, key),
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var said strings.Builder
	status := program(nil).Run(t.Context(), cli.Call{
		Args: []string{"config", "--check", settings}, Stdout: &said, Stderr: &said,
		LookupEnv: func(string) (string, bool) { return "", false },
	})
	for _, want := range []string{"2 mistakes", "rules.yaml: line 1: 0123 begins with a zero", "certificate expired"} {
		if status != cli.ExitFailed || !strings.Contains(said.String(), want) {
			t.Errorf("status %d, no %q in: %s", status, want, &said)
		}
	}
}

// A mistake in an entry of a list is reported at the line of that entry, however often the same text
// is in the list.
func TestLinesOfListEntries(t *testing.T) {
	for _, c := range []struct {
		setting, good, bad string
		more               string // other settings that this one needs
	}{
		{setting: "lazy-channels", good: "/a", bad: "a"},
		{setting: "origins", good: "https://a.example", bad: "nonsense"},
		{setting: "cors-headers", good: "X-A", bad: "a b"},
		{setting: "allowed-transports", good: "websocket", bad: "pigeon"},
		{setting: "jwt-fields", good: "token", bad: "a..b"},
		{setting: "oort", good: "http://127.0.0.1:1/cometd", bad: "http://127.0.0.1:1/cometd?a", more: "rules-file: " + testenv.OpenRules(t)},
		{setting: "oort-channels", good: "/a", bad: "/meta/a"},
		{setting: "url", good: "http://127.0.0.1:1/cometd", bad: "http://127.0.0.1:1/cometd?a"},
		{setting: "join", good: "127.0.0.1:1", bad: "127.0.0.1", more: "gossip: 127.0.0.1:0"},
	} {
		t.Run(c.setting, func(t *testing.T) {
			file := written(t, "comet.yaml", fmt.Sprintf("%s:\n- '%s'\n- '%s'\n- '%s'\nname: a\n%s\n", c.setting, c.bad, c.good, c.bad, c.more))
			got := start(t, oortSecret, nil, "config", "--check", file)
			got.wait()
			said := got.stderr.String()
			for _, want := range []string{"2 mistakes:", file + ":2: " + c.setting + ": ", file + ":4: " + c.setting + ": "} {
				if !strings.Contains(said, want) {
					t.Errorf("no word of %q:\n%s", want, said)
				}
			}
		})
	}
}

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
		running.says(running.stderr, `"warning":"`+path+strings.ReplaceAll(want, `"`, `\"`))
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
