package oort

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func lines(msgs []bayeux.Message) []string {
	var out []string
	for _, m := range msgs {
		out = append(out, m.Channel+" "+m.Subscription.Text()+string(m.Data))
	}
	return out
}

func TestHandshakeAndJoinOnTheWire(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		p := newJavaPeer(t)
		c, f := runCloud(t, p, func(cfg *Config) { cfg.Channels = []string{"/static/**"} })
		c.Interest("/chat", true)

		shake := p.batch()
		if len(shake) != 1 || shake[0].Channel != bayeux.MetaHandshake {
			t.Fatalf("first came %q", lines(shake))
		}
		want := `{"org.cometd.oort":{"oortURL":"` + urlA + `","oortId":"` + c.ID() + `","oortSecret":"` + encodeSecret("s") + `","cometURL":"` + p.url() + `"},"halley.session":{},"ack":true,"halley.received":0,"halley.maxMessageSize":16777216}`
		if got := string(shake[0].Ext); got != want {
			t.Errorf("ext  %s\nwant %s", got, want)
		}
		if got := string(shake[0].SupportedConnectionTypes); got != `["long-polling"]` { // the WebSocket did not open
			t.Errorf("supportedConnectionTypes %s", got)
		}

		p.shakes(c)
		equal(t, "the join", lines(p.batch()), []string{
			"/meta/subscribe /oort/cloud", "/meta/subscribe /static/**",
			`/oort/cloud ["` + p.url() + `"]`,
			`/service/oort {"oortId":"` + c.ID() + `","oortURL":"` + urlA + `"}`,
		})
		c.joinFrom(t, "inbound", p.url(), "java-1", "/more")
		equal(t, "afterwards", lines(p.batch()), []string{"/meta/subscribe /more"})
		c.changeFrom("inbound", bayeux.MetaUnsubscribe, "/more")
		equal(t, "afterwards", lines(p.batch()), []string{"/meta/unsubscribe /more"})

		p.deliver <- `{"channel":"/oort/cloud","data":["http://evil.example/"]},{"channel":"/service/oort","data":{}},{"channel":"/seti/all","data":1},{"channel":"/more","data":{"a":1},"ext":{"e":2}}`
		p.deliver <- `{"channel":"/more","data":2}`
		eventually(t, func() bool {
			f.mu.Lock()
			defer f.mu.Unlock()
			return len(f.delivered) == 2
		})
		equal(t, "delivered", f.delivered, []string{`/more {"a":1}`, "/more 2"})
		if n := c.counts.dropped[dropCluster].Load() + c.counts.dropped[dropNotBroadcast].Load(); n != 3 {
			t.Errorf("%d dropped", n)
		}
		equal(t, "links", c.linkURLs(), []string{p.url()})
	})
}

func TestGoodbyeOnTheWire(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		p := newJavaPeer(t)
		c, _ := newTestCloud(t, p.known)
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- c.Run(ctx) }()
		p.batch() // the handshake
		p.shakes(c)
		p.batch() // the join
		eventually(t, func() bool { return c.stateOf(p.url()) == Joined })
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
		equal(t, "at the end", lines(p.batch()), []string{"/meta/disconnect "})
	})
}

// A peer that no longer answers does not block the shutdown.
func TestGoodbyeIsBounded(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		p := newJavaPeer(t)
		c, _ := newTestCloud(t, p.known)
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- c.Run(ctx) }()
		p.batch()
		eventually(t, func() bool { return c.stateOf(p.url()) == Handshaken })
		p.host.Freeze()
		cancel()
		began := time.Now()
		<-done
		if d := time.Since(began); d != c.cfg.LeaveTimeout {
			t.Errorf("the goodbye took %v", d)
		}
	})
}

func TestJoinIsRepeatedUntilItIsTaken(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		p := newJavaPeer(t)
		refusals := 2
		p.refuseIf(func(m *bayeux.Message) string {
			if m.Channel == channelJoin && refusals > 0 {
				refusals--
				return "403::not_yet"
			}
			return ""
		})
		p.advice = `{"reconnect":"retry","interval":0}`
		c, _ := runCloud(t, p, nil)
		p.batch()
		p.shakes(c)
		first := lines(p.batch())
		for range 2 {
			equal(t, "the repeated join", lines(p.batch()), first)
		}
		eventually(t, func() bool { return c.stateOf(p.url()) == Joined })
	})
}

// listenWithoutOort serves the peer on another port, whose handshake replies lack Oort's ext until hasOort is set.
func (p *javaPeer) listenWithoutOort(hasOort *atomic.Bool) (url string) {
	return p.listen(8081, func(w http.ResponseWriter, r *http.Request) {
		rec := httptest.NewRecorder()
		p.serve(rec, r)
		body := rec.Body.String()
		if !hasOort.Load() {
			body = strings.Replace(body, ExtKey, "something else", 1)
		}
		w.WriteHeader(rec.Code)
		io.WriteString(w, body)
	})
}

func TestLinkRetriesUntilOortHasStarted(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		var hasOort atomic.Bool
		p := newJavaPeer(t)
		url := p.listenWithoutOort(&hasOort)
		c, _ := runCloud(t, p, func(cfg *Config) { cfg.Static = []string{url} })
		time.Sleep(time.Minute) // virtual time
		hasOort.Store(true)
		time.Sleep(c.cfg.MaxBackoff + time.Second)
		if got := c.Peers(); len(got) != 1 || got[0].ID != "java-1" {
			t.Errorf("got the peers %+v, want one with the ID java-1", got)
		}
	})
}

func TestServerWithoutOortGetsFewHandshakesAndKeepsNoSession(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		const minutes = 5
		core, logs := observer.New(zap.InfoLevel)
		p := newJavaPeer(t)
		url := p.listenWithoutOort(new(atomic.Bool))
		runCloud(t, p, func(cfg *Config) { cfg.Static, cfg.Log = []string{url}, zap.New(core) })

		// The pause grows to between 5 and 10 s within eight attempts.
		sessions := p.countSessions(minutes * time.Minute)
		if least, most := 5*minutes, 12*minutes+8; sessions < least || sessions > most {
			t.Errorf("got %d sessions, want %d to %d", sessions, least, most)
		}
		for range sessions {
			equal(t, "an attempt", append(lines(p.batch()), lines(p.batch())...), []string{"/meta/handshake ", "/meta/disconnect "})
		}
		if got := logs.FilterMessageSnippet("or its Oort has not started yet").Len(); got != 1 {
			t.Errorf("got %d warnings that the server has no Oort, want 1", got)
		}
		if got, most := logs.Len(), minutes+5; got > most {
			t.Errorf("got %d log lines, want at most %d: %v", got, most, logs.All())
		}
	})
}

// Whatever the peer advises: "none" is what released comets and CometD say.
func TestRefusedLinkIsTriedAgainAndLoggedOnce(t *testing.T) {
	for _, advice := range []string{"none", "handshake", "retry"} {
		t.Run(advice, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) { testRefusedLink(t, advice) })
		})
	}
}

func testRefusedLink(t *testing.T, advice string) {
	core, logs := observer.New(zap.WarnLevel)
	p := newJavaPeer(t)
	p.advice = `{"reconnect":"` + advice + `","interval":0}`
	p.refuseIf(func(m *bayeux.Message) string {
		if m.Channel == bayeux.MetaHandshake {
			return "403::handshake_denied"
		}
		return ""
	})
	c, _ := runCloud(t, p, func(cfg *Config) { cfg.Log = zap.New(core) })
	eventually(t, func() bool { return c.stateOf(p.url()) == Refused })
	for range 5 {
		p.batch()
	}
	if got := c.stateOf(p.url()); got != Refused {
		t.Errorf("link is %v", got)
	}
	p.refuseIf(nil)
	eventually(t, func() bool { return c.stateOf(p.url()) == Handshaken })
	if n := logs.FilterMessageSnippet("refuses this comet's handshake").Len(); n != 1 {
		t.Errorf("logged %d times", n)
	}
}

func TestSecretOfOlderCometD(t *testing.T) {
	const sha1OfFormer = "RhAkM8zXtZbvdgfIyQCJXq0woWo=" // printf former | openssl dgst -sha1 -binary | base64
	secretOf := func(m *bayeux.Message) string { return m.ExtField(ExtKey).Field("oortSecret").Text() }
	testenv.Run(t, func(t *testing.T) {
		core, logs := observer.New(zap.WarnLevel)
		p := newJavaPeer(t)
		p.refuseIf(func(m *bayeux.Message) string {
			if m.Channel == bayeux.MetaHandshake && secretOf(m) != sha1OfFormer {
				return "403::Handshake denied"
			}
			return ""
		})
		c, _ := runCloud(t, p, func(cfg *Config) { cfg.Secret, cfg.OtherSecrets, cfg.Log = "recent", []string{"former"}, zap.New(core) })
		for i, want := range []string{encodeSecret("recent"), encodeSecret("former"), encodeOldSecret("recent"), sha1OfFormer} {
			if got := secretOf(&p.batch()[0]); got != want {
				t.Errorf("offer %d is %s, want %s", i, got, want)
			}
		}
		eventually(t, func() bool { return c.stateOf(p.url()) == Handshaken })
		if logs.Len() > 0 {
			t.Errorf("warned: %v", logs.All())
		}
		for secret, want := range map[string]bool{sha1OfFormer: true, encodeOldSecret("another"): false} {
			ext := extOf(p.url(), "java-1")
			ext.Secret = secret
			if _, got := c.PeerHandshake("inbound", mustJSON(ext)); got != want {
				t.Errorf("%s: accepted is %v", secret, got)
			}
		}
	})
}
