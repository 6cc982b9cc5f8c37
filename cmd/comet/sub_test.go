package main

import (
	"context"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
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

var withAPIToken = []string{"HALLEY_API_TOKEN=" + apiToken}

func serveWithAPI(t *testing.T, args ...string) (server *served, url string) {
	t.Helper()
	server = &served{Listen: testenv.Addr(t), Admin: testenv.Addr(t)}
	server.command = start(t, withAPIToken, nil, append([]string{"serve", "--listen", server.Listen, "--admin", server.Admin, "--drain-timeout", "5s"}, args...)...)
	server.says(server.stderr, `"msg":"listening"`)
	return server, "http://" + server.Listen + "/cometd"
}

func TestSubWatchesWithTimeAndSender(t *testing.T) {
	t.Parallel()
	for _, transport := range []string{"websocket", "long-polling"} {
		t.Run(transport, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				secret := "--jwt-secret-file=" + written(t, "secret", jwtSecret)
				server, url := serveWithAPI(t, secret, "--rules-file",
					written(t, "rules.yaml", `rules: [{channel: /signed, allow: [publish], who: authenticated, sender: true}, {channel: /plain, allow: [publish], who: anyone}]`))
				ann := tokenFor(t, secret, "ann\n- /x")
				watch := start(t, append(ann, withAPIToken...), nil, "sub", "--api", "--timeout", patience.String(), "--transport", transport, url, "/*")
				server.subscribed("/*")
				for _, channel := range []string{"/signed", "/plain"} {
					start(t, ann, nil, "pub", "--timeout", patience.String(), url, channel, `{"a": 1}`).wait()
				}
				watch.says(watch.stdout, "/plain")
				const when = `\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z`
				want := regexp.MustCompile(`^` + when + ` "ann\\n- /x" /signed {"a":1}\n` + when + ` - /plain {"a":1}\n$`)
				if got := watch.stdout.String(); !want.MatchString(got) {
					t.Errorf("got %q, want %s", got, want)
				}
			})
		})
	}
}

func TestSubWatchShowsWhenDurableMessagesWereStored(t *testing.T) {
	t.Parallel()
	server, url := serveWithAPI(t, "--durable-channels", "/d/**", "--store-dir", t.TempDir())
	server.until("the store", func() bool { return server.metric("halley_comet_store_up") == "1" })
	if pub := finish(t, "pub", "--timeout", patience.String(), url, "/d/a", "1"); pub.wait() != 0 {
		t.Fatalf("the publish failed: %s", pub.stderr)
	}
	published := time.Now()
	watch := start(t, withAPIToken, nil, "sub", "--api", "--timeout", patience.String(), "--since", "10m", url, "/d/a")
	watch.says(watch.stdout, "/d/a 1")
	got, err := time.Parse(time.RFC3339, strings.Fields(watch.stdout.String())[0])
	if err != nil || got.After(published) {
		t.Errorf("got %q (%v), want a time before %v", watch.stdout, err, published.UTC())
	}
}

func TestSubWatchIgnoresATimeThatThePublisherWrote(t *testing.T) {
	t.Parallel()
	forged, _ := bayeux.Parse([]byte(`{"channel":"/a","data":1,"ext":{"halley.storedAt":"1999-01-01T00:00:00Z"}}`))
	if got, want := watchPrefix(&forged[0], time.Unix(0, 0)), "1970-01-01T00:00:00.000Z - "; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestSubWatchExplainsFailures(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		_, url := serveWithAPI(t)
		otherServer := testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			var body [1024]byte
			n, _ := r.Body.Read(body[:])
			if messages, _ := bayeux.Parse(body[:n]); len(messages) > 0 {
				reply := bayeux.ReplyTo(&messages[0])
				reply.Successful, reply.ClientID, reply.SupportedConnectionTypes = true, "1", []string{"long-polling"}
				w.Write(append(reply.AppendJSON([]byte("[")), ']'))
			}
		})).URL
		for want, c := range map[string]struct {
			env []string
			url string
		}{
			"set HALLEY_API_TOKEN":          {nil, url},
			"does not accept the API token": {[]string{"HALLEY_API_TOKEN=wrong"}, url},
			"is not a comet":                {withAPIToken, otherServer},
		} {
			sub := start(t, c.env, nil, "sub", "--api", "--timeout", patience.String(), "--transport", "long-polling", c.url, "/a")
			if sub.wait() == 0 || !strings.Contains(sub.stderr.String(), want) {
				t.Errorf("got %q, want an error with %q", sub.stderr, want)
			}
		}
	})
}

func TestSubSendsTheAPITokenOnlyWhenAsked(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		server, _ := serveWithAPI(t)
		var sawToken atomic.Bool
		url := filtered(t, server, func(_ http.ResponseWriter, r *http.Request) bool {
			if r.Header.Get("Authorization") != "" {
				sawToken.Store(true)
			}
			return true
		})
		start(t, withAPIToken, nil, "sub", "--timeout", patience.String(), url, "/a")
		server.subscribed("/a")
		if sawToken.Load() {
			t.Error("got a request with Authorization, want none without --api")
		}
	})
}
