package main

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/test/memstore"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// keeping serves a comet that keeps the channels below /d in log. It publishes texts on /d/a before any client can come.
func keeping(t *testing.T, addr string, log *memstore.Log, texts ...string) (stop func()) {
	t.Helper()
	cfg := comet.DefaultConfig()
	cfg.Name, cfg.DurableChannels, cfg.Store = "keeping", []string{"/d/**"}, log.Conn()
	server, err := comet.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(testenv.Context(t))
	web := &http.Server{Handler: server, ConnContext: comet.ConnContext}
	var running sync.WaitGroup
	running.Go(func() { server.Run(ctx) })
	stop = func() { cancel(); web.Close(); running.Wait() }
	t.Cleanup(stop)
	testenv.Until(t, patience, "the store", func() bool { span, _ := server.StoreStatus(); return span.End > 0 })
	channel, err := server.Channel("/d/a")
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range texts {
		if err := channel.Publish(nil, text); err != nil {
			t.Fatal(err)
		}
	}
	ln := testenv.ListenAt(t, addr)
	running.Go(func() { web.Serve(ln) })
	return stop
}

func TestSubReadsBackResumesAndTellsGaps(t *testing.T) {
	t.Parallel()
	for _, transport := range []string{"websocket", "long-polling"} {
		t.Run(transport, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				addr, log := testenv.Addr(t), memstore.New()
				stop := keeping(t, addr, log, "before")
				sub := start(t, nil, nil, "sub", "--transport", transport, "--since", "10m", "http://"+addr+"/cometd", "/d/*")
				sub.says(sub.stdout, "before")
				stop()
				stop = keeping(t, addr, log, "between")
				sub.says(sub.stdout, "between")
				if got, said := sub.stdout.String(), sub.stderr.String(); got != "/d/a \"before\"\n/d/a \"between\"\n" || strings.Contains(said, "gap") {
					t.Errorf("printed\n%s%s", got, said)
				}
				const notice = "comet: subscribed again in a new session"
				sub.says(sub.stderr, notice)
				if said := sub.stderr.String(); strings.Count(said, notice) != 1 {
					t.Errorf("want one notice for the second session, but it said:\n%s", said)
				}
				stop()
				log.Wipe()
				keeping(t, addr, log)
				sub.says(sub.stderr, "comet: gap in /d/*: messages may be missing (they are no longer stored)\n")
				if status := sub.stop(); status != cli.ExitDone {
					t.Errorf("status %d: %s", status, sub.stderr)
				}
			})
		})
	}
}

func TestSubSinceIsRefused(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		addr := testenv.Addr(t)
		keeping(t, addr, memstore.New())
		url := "http://" + addr + "/cometd"
		sub := finish(t, "sub", "--since", "10m", url, "/d/a", "/plain")
		if said := sub.stderr.String(); sub.status != cli.ExitFailed || !strings.Contains(said, "/plain is not durable") || strings.Count(said, "\n") != 1 {
			t.Errorf("status %d: %s", sub.status, said)
		}
		sub = finish(t, "sub", "--since=-1s", url, "/d/a")
		if sub.status != cli.ExitUsage || !strings.Contains(sub.stderr.String(), "--since: -1s is negative") {
			t.Errorf("status %d: %s", sub.status, sub.stderr)
		}
	})
}
