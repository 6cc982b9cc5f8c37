package main

import (
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/test/testenv"
)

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
