package main

import (
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// serveDurably starts a comet and waits until it has its store, so that no request has to wait for the start of NATS.
func serveDurably(t *testing.T, args ...string) *served {
	t.Helper()
	m := serve(t, append(args, "--admin", "127.0.0.1:0", "--max-interval", patience.String())...)
	m.until("the store is up", func() bool { return m.metric("halley_comet_store_up") == "1" })
	return m
}

func TestDurableChannelsOutliveTheComet(t *testing.T) {
	t.Parallel()
	addr := testenv.Addr(t)
	store := start(t, nil, nil, "store", "--listen", addr, "--store-dir", t.TempDir())
	store.says(store.stderr, `"msg":"listening"`)
	for name, where := range map[string]string{"own store": "--store-dir=" + t.TempDir(), "shared store": "--store=nats://" + addr} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			args := []string{"--listen", "127.0.0.1:0", "--durable-channels", "/d", where}
			first := serveDurably(t, args...)
			if c := finish(t, "pub", "--timeout", patience.String(), "http://"+first.Listen+"/cometd", "/d", `"kept"`); c.wait() != cli.ExitDone {
				t.Fatalf("%s: %s", where, c.stderr)
			}
			first.stop()
			second := serveDurably(t, args...)
			if answer := second.replayed(); !strings.Contains(answer, `"payload":"kept"`) {
				t.Errorf("%s: %s", where, answer)
			}
		})
	}
}

func TestStartWithoutLimitsKeepsThoseOfTheStore(t *testing.T) {
	t.Parallel()
	common := []string{"--listen", "127.0.0.1:0", "--durable-channels", "/d", "--store-dir", t.TempDir()}
	for _, step := range []struct {
		flags, wantSeconds, wantBytes string
		wantWarnings                  int
	}{
		{"--store-max-age 48h --store-max-bytes 2GiB", "172800", "2.147483648e+09", 0},
		{"", "172800", "2.147483648e+09", 1},
		{"--store-max-age 24h", "86400", "2.147483648e+09", 1},
		{"--store-max-bytes 1GiB", "86400", "1.073741824e+09", 0},
	} {
		m := serveDurably(t, append(strings.Fields(step.flags), common...)...)
		m.until("the limits are "+step.wantSeconds+" s and "+step.wantBytes+" bytes", func() bool {
			return m.metric("halley_comet_store_max_age_seconds") == step.wantSeconds && m.metric("halley_comet_store_max_bytes") == step.wantBytes
		})
		m.stop()
		if got := strings.Count(m.stderr.String(), "keeping the store's limit"); got != step.wantWarnings {
			t.Errorf("with %q, got %d warnings, want %d: %s", step.flags, got, step.wantWarnings, m.stderr)
		}
	}
}

func TestDurableSettingsThatCannotWork(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"":                                   "needs a store",
		"--store-dir d --gossip 127.0.0.1:0": `run "comet store"`,
		"--store-dir d --store nats://a:1":   "cannot be combined",
		"--store http://a:1":                 "--store",
		"--store-dir d --store-max-age 0s":   "--store-max-age",
		"--store-dir d --store-max-bytes 0":  "--store-max-bytes",
	} {
		c := finish(t, append([]string{"serve", "--durable-channels", "/d"}, strings.Fields(args)...)...)
		if c.wait() == cli.ExitDone || !strings.Contains(c.stderr.String(), want) {
			t.Errorf("%s: %s", args, c.stderr)
		}
	}
}
