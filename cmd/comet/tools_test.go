package main

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestSubAndPub(t *testing.T) {
	t.Parallel()
	for _, transport := range []string{"auto", "websocket", "long-polling"} {
		t.Run(transport, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				server := lone(t, "--admin", "127.0.0.1:0")
				sub := start(t, nil, nil, "sub", "--transport", transport, server.URL, "/a/*", "/b")
				server.subscribed("/a/*")
				for _, p := range []struct{ channel, data, stdin string }{
					{"/a/1", ` { "x" : [ 1, "<é>" ] } `, ""},
					{"/b", "-", "\"from\\nstdin\"\n"},
					{"/c", "1", ""},
					{"/a/2", "null", ""},
				} {
					pub := start(t, nil, strings.NewReader(p.stdin), "pub", "--transport="+transport, server.URL, p.channel, p.data)
					if status := pub.wait(); status != 0 {
						t.Fatalf("pub %s: status %d: %s", p.channel, status, pub.stderr)
					}
				}
				sub.says(sub.stdout, "/a/2")
				if status := sub.stop(); status != 0 {
					t.Errorf("status %d: %s", status, sub.stderr)
				}
				want := "/a/1 {\"x\":[1,\"<é>\"]}\n/b \"from\\nstdin\"\n/a/2 null\n"
				if got := sub.stdout.String(); got != want {
					t.Errorf("printed\n%swant\n%s", got, want)
				}
			})
		})
	}
}

func TestSubFollowsARestartedServer(t *testing.T) {
	t.Parallel()
	for _, transport := range []string{"websocket", "long-polling"} {
		t.Run(transport, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				first := lone(t, "--listen", testenv.Addr(t), "--admin", "127.0.0.1:0")
				sub := start(t, nil, nil, "sub", "--transport", transport, first.URL, "/a")
				first.subscribed("/a")
				if said := sub.stderr.String(); said != "" {
					t.Errorf("says %q while all is well", said)
				}
				if status := first.stop(); status != 0 {
					t.Fatalf("status %d: %s", status, first.stderr)
				}
				sub.says(sub.stderr, "; trying again\n")
				second := lone(t, "--listen", first.Listen, "--admin", "127.0.0.1:0")
				second.subscribed("/a")
				if pub := finish(t, "pub", second.URL, "/a", "1"); pub.status != 0 {
					t.Fatal(pub.stderr)
				}
				sub.says(sub.stdout, "/a 1\n")
				if said := sub.stderr.String(); strings.Count(said, "\n") != 2 || !strings.Contains(said, "in a new session") {
					t.Errorf("want one line for the loss and one for the new session, but it says: %s", said)
				}
			})
		})
	}
}

// A redirect is fatal only before the first subscription. Later it may lead to a maintenance page.
func TestSubOutlastsARedirect(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		first := lone(t, "--listen", testenv.Addr(t), "--admin", "127.0.0.1:0")
		sub := start(t, nil, nil, "sub", "--transport=long-polling", first.URL, "/a")
		first.subscribed("/a")
		first.stop()
		ln := testenv.ListenAt(t, first.Listen)
		asked := make(chan struct{}, 1)
		repair := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, "/repair", http.StatusFound)
			select {
			case asked <- struct{}{}:
			default:
			}
		})}
		go repair.Serve(ln)
		for range 2 { // when it asks again, it has read the first answer
			select {
			case <-asked:
			case <-sub.ended:
				t.Fatalf("ended: %s", sub.stderr)
			case <-time.After(patience):
				t.Fatalf("does not ask again: %s", sub.stderr)
			}
		}
		repair.Close()
		second := lone(t, "--listen", first.Listen, "--admin", "127.0.0.1:0")
		second.subscribed("/a")
	})
}

// Whatever a shell or an editor makes of a text, what is published is UTF-8.
func TestPubReadsTextsAsTheyAreSaved(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		server := lone(t, "--admin", "127.0.0.1:0")
		sub := start(t, nil, nil, "sub", server.URL, "/a")
		server.subscribed("/a")
		for _, c := range []struct{ name, data, stdin, says string }{
			{"marked UTF-16", "-", "\xff\xfe\"\x00\xfc\x00\"\x00\n\x00", ""},
			{"marked UTF-8", "-", "\ufeff\"ü\"\r\n", ""},
			{"Windows-1252", "-", "{\n\"city\": \"Z\xfcrich\"}", "comet pub: the standard input, line 2: is not UTF-8"},
			{"after a quote", "-", "\"\\\" # \xfc\"", "comet pub: the standard input is not UTF-8"},
			{"an argument", "\"Z\xfcrich\"", "", "comet pub: the argument is not UTF-8"},
		} {
			pub := start(t, nil, strings.NewReader(c.stdin), "pub", server.URL, "/a", c.data)
			if status := pub.wait(); (status != 0) != (c.says != "") || !strings.Contains(pub.stderr.String(), c.says) {
				t.Errorf("%s: status %d, said %s", c.name, status, pub.stderr)
			}
		}
		if pub := finish(t, "pub", server.URL, "/a", `"last"`); pub.status != 0 {
			t.Fatal(pub.stderr)
		}
		sub.says(sub.stdout, "last")
		if got := sub.stdout.String(); got != "/a \"ü\"\n/a \"ü\"\n/a \"last\"\n" {
			t.Errorf("published\n%s", got)
		}
	})
}

func TestToolsFail(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		server := lone(t)
		closed := "http://" + testenv.Addr(t) + "/cometd"
		old := testenv.Serve(t, http.RedirectHandler("/new?x=1", http.StatusPermanentRedirect))
		moved := []string{old.URL + "/cometd redirects to " + old.URL + "/new?x=xxxxx; use that URL"}
		for _, c := range []struct {
			name   string
			args   []string
			status int
			says   []string
		}{
			{"pub: refused", []string{"pub", server.URL, "/meta/x", "1"}, 1, []string{`refused to publish to "/meta/x": 403:`, "denied\n"}},
			{"pub: a connect", []string{"pub", server.URL, "/meta/connect", "1"}, 1, []string{`cannot publish to "/meta/connect"`, "reserved"}},
			{"pub: a handshake", []string{"pub", server.URL, "/meta/handshake", "1"}, 1, []string{"reserved"}},
			{"pub: a subscribe", []string{"pub", server.URL, "/meta/subscribe", "1"}, 1, []string{"reserved"}},
			{"pub: an unsubscribe", []string{"pub", server.URL, "/meta/unsubscribe", "1"}, 1, []string{"reserved"}},
			{"pub: a disconnect", []string{"pub", server.URL, "/meta/disconnect", "1"}, 1, []string{`cannot publish to "/meta/disconnect"`}},
			{"pub: no slash", []string{"pub", server.URL, "chat", "1"}, 1, []string{"405::channel_invalid (channels begin with /)"}},
			{"pub: a pattern", []string{"pub", server.URL, "/a/*", "1"}, 1, []string{"/a/*"}},
			{"pub: no JSON", []string{"pub", server.URL, "/a", "hello"}, 2, []string{"JSON", "quotes"}},
			{"pub: two values", []string{"pub", server.URL, "/a", "1 2"}, 2, []string{"JSON"}},
			{"pub: too few", []string{"pub", server.URL, "/a"}, 2, []string{"URL CHANNEL JSON"}},
			{"pub: URL", []string{"pub", "nowhere", "/a", "1"}, 2, []string{"URL", "nowhere"}},
			{"pub: no scheme", []string{"pub", "127.0.0.1:8080/cometd", "/a", "1"}, 2, []string{`comet pub: "127.0.0.1:8080/cometd" is not a URL like http://host:port/cometd`, "See comet pub --help."}},
			{"pub: transport", []string{"pub", "--transport", "pigeon", server.URL, "/a", "1"}, 2, []string{"--transport", "pigeon"}},
			{"pub: timeout", []string{"pub", "--timeout", "0", server.URL, "/a", "1"}, 2, []string{"--timeout"}},
			{"pub: redirected", []string{"pub", old.URL + "/cometd", "/a", "1"}, 1, moved},
			{"pub: redirected WebSocket", []string{"pub", "--transport=websocket", old.URL + "/cometd", "/a", "1"}, 1, moved},
			{"sub: redirected", []string{"sub", old.URL + "/cometd", "/a"}, 1, moved},
			{"sub: redirected WebSocket", []string{"sub", "--transport=websocket", old.URL + "/cometd", "/a"}, 1, moved},
			{"health: redirected", []string{"health", old.URL + "/cometd"}, 1, moved},
			{"load: redirected", []string{"load", "--clients=1", old.URL + "/cometd"}, 1, moved},
			{"load: redirected polls", []string{"load", "--clients=1", "--transport=long-polling", old.URL + "/cometd"}, 1, moved},
			{"sub: refused", []string{"sub", server.URL, "/meta/x"}, 1, []string{"/meta/subscribe", "403:"}},
			{"sub: no channel", []string{"sub", server.URL}, 2, []string{"URL CHANNEL..."}},
			{"sub: URL", []string{"sub", "ftp://x/", "/a"}, 2, []string{`"ftp://x/" is not a URL like http://host:port/cometd`}},
			{"health: no scheme", []string{"health", "localhost:8080/cometd"}, 2, []string{`"localhost:8080/cometd" is not a URL like http://host:port/cometd`}},
			{"health: nobody there", []string{"health", closed}, 1, []string{"refused"}},
			{"health: no server of ours", []string{"health", server.URL + "x"}, 1, []string{"404"}},
		} {
			begun := time.Now()
			got := finish(t, c.args...)
			if took := time.Since(begun); got.status != c.status || took != 0 {
				t.Errorf("%s: got status %d after %v, want %d at once: %s", c.name, got.status, took, c.status, got.stderr)
			}
			for _, text := range c.says {
				if !strings.Contains(got.stderr.String(), text) {
					t.Errorf("%s: no word of %q: %s", c.name, text, got.stderr)
				}
			}
			if got.stdout.String() != "" {
				t.Errorf("%s: printed %q, want nothing", c.name, got.stdout)
			}
		}
	})
}

func TestHealth(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		server := lone(t, "--admin", "127.0.0.1:0")
		got := finish(t, "health", server.URL)
		if got.status != 0 || got.stdout.String()+got.stderr.String() != "" {
			t.Errorf("status %d, said %q %q", got.status, got.stdout, got.stderr)
		}
		if n := server.metric("halley_comet_sessions"); n != "0" {
			t.Errorf("%s sessions are left", n)
		}
	})
}

func TestHealthOfAServerThatHangs(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		ln := testenv.Listen(t) // it takes connections, and never answers
		begun := time.Now()
		got := finish(t, "health", "http://"+ln.Addr().String()+"/cometd")
		if took := time.Since(begun); got.status != 1 || took != healthTimeout {
			t.Errorf("got status %d after %v, want 1 after %v: %s", got.status, took, healthTimeout, got.stderr)
		}
	})
}

func TestToolsTryAgainUntilTheirTimeout(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		nobody, stranger := "http://"+testenv.Addr(t)+"/cometd", testenv.Serve(t, http.NotFoundHandler()).URL
		for url, cause := range map[string]string{nobody: "refused", stranger: "404"} {
			for _, args := range [][]string{{"pub", url, "/a", "1"}, {"sub", url, "/a"}} {
				begun := time.Now()
				got := finish(t, slices.Insert(args, 1, "--timeout", "2s")...)
				tries, end, _ := strings.Cut(got.stderr.String(), "comet: gave up after 2s")
				toldBoth := strings.Contains(tries, cause) && strings.Contains(tries, "; trying again\n") && strings.Contains(end, cause)
				if took := time.Since(begun); got.status != 1 || took != 2*time.Second || !toldBoth {
					t.Errorf("%s: got status %d after %v, want 1 after 2s, and %q at the retry and at the end: %s", args, got.status, took, cause, got.stderr)
				}
			}
		}
	})
}

func TestInterruptedPubFails(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		pub := start(t, nil, nil, "pub", "http://"+testenv.Addr(t)+"/cometd", "/a", "1")
		pub.says(pub.stderr, "trying again")
		if status := pub.stop(); status != 1 || !strings.Contains(pub.stderr.String(), "interrupted") {
			t.Errorf("got status %d and %q, want 1 and a word of the interruption", status, pub.stderr)
		}
	})
}
