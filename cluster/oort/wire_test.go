package oort

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/test/memnet"
	"github.com/halleycomet/halley/internal/test/testenv"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

// javaPeer is a fake CometD server with long-polling only. It records what it receives.
type javaPeer struct {
	t    *testing.T
	host *memnet.Host
	ours *memnet.Host // where the cloud under test runs

	// got has every message but connects; each batch ends with an empty one.
	got chan bayeux.Message

	mu      sync.Mutex
	refuse  func(*bayeux.Message) string // the error of a reply, or nothing
	advice  string                       // of an unsuccessful reply
	session int
	deliver chan string // messages for the next held connect
}

func newJavaPeer(t *testing.T) *javaPeer {
	p := &javaPeer{t: t, got: make(chan bayeux.Message, 1000), deliver: make(chan string, 100), advice: `{"reconnect":"none","interval":0}`}
	network := memnet.New(time.Millisecond)
	p.host, p.ours = network.Host("java"), network.Host("ours")
	p.listen(8080, p.serve)
	return p
}

// listen serves HTTP on a port of the peer's host, and returns the Oort URL.
func (p *javaPeer) listen(port uint16, handler http.HandlerFunc) string {
	p.t.Helper()
	ln, err := p.host.Listen(p.host.Addr(port))
	if err != nil {
		p.t.Fatal(err)
	}
	server := &http.Server{Handler: handler}
	go server.Serve(ln)
	p.t.Cleanup(func() { server.Close() })
	return "http://" + ln.Addr().String() + "/cometd"
}

func (p *javaPeer) url() string { return "http://" + p.host.Addr(8080) + "/cometd" }

// known makes a cloud dial the peer.
func (p *javaPeer) known(cfg *Config) { cfg.Static, cfg.Dial = []string{p.url()}, p.ours.DialContext }

func (p *javaPeer) refuseIf(f func(*bayeux.Message) string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.refuse = f
}

func (p *javaPeer) serve(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodPost {
		http.Error(w, "no WebSocket here", http.StatusBadRequest)
		return
	}
	body, _ := io.ReadAll(r.Body)
	msgs, err := bayeux.Parse(body)
	if err != nil {
		p.t.Errorf("sent to the peer: %v: %s", err, body)
	}
	var out []string
	for i := range msgs {
		out = append(out, p.answer(r.Context(), &msgs[i])...)
	}
	if msgs[0].Channel != bayeux.MetaConnect {
		p.got <- bayeux.Message{}
	}
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprintf(w, "[%s]", strings.Join(out, ","))
}

func (p *javaPeer) answer(ctx context.Context, m *bayeux.Message) []string {
	if m.Channel == bayeux.MetaConnect {
		select {
		case text := <-p.deliver:
			return []string{text, fmt.Sprintf(`{"channel":"/meta/connect","id":%q,"successful":true}`, m.ID)}
		case <-ctx.Done():
			return nil
		}
	}
	p.got <- *m
	p.mu.Lock()
	defer p.mu.Unlock()
	ext := ""
	if m.Channel == bayeux.MetaHandshake {
		ext = `,"ext":{"ack":true,"org.cometd.oort":{"oortURL":"` + p.url() + `","oortId":"java-1"}}`
	}
	if p.refuse != nil {
		if text := p.refuse(m); text != "" {
			return []string{fmt.Sprintf(`{"channel":%q,"id":%q,"successful":false,"error":%q,"advice":%s%s}`, m.Channel, m.ID, text, p.advice, ext)}
		}
	}
	reply := fmt.Sprintf(`{"channel":%q,"id":%q,"successful":true`, m.Channel, m.ID)
	if m.Channel == bayeux.MetaHandshake {
		p.session++
		reply += fmt.Sprintf(`,"version":"1.0","minimumVersion":"1.0","clientId":"client%d","supportedConnectionTypes":["websocket","long-polling"],"advice":{"reconnect":"retry","interval":0,"timeout":20000}`, p.session) + ext
	}
	return []string{reply + "}"}
}

// batch is the next batch that the peer got.
func (p *javaPeer) batch() []bayeux.Message {
	p.t.Helper()
	var out []bayeux.Message
	deadline := time.After(2 * DefaultConfig().MaxBackoff)
	for {
		select {
		case m := <-p.got:
			if m.Channel == "" {
				return out
			}
			out = append(out, m)
		case <-deadline:
			p.t.Fatal("the peer got nothing more")
		}
	}
}

func lines(msgs []bayeux.Message) []string {
	var out []string
	for _, m := range msgs {
		out = append(out, m.Channel+" "+m.Subscription.Text()+string(m.Data))
	}
	return out
}

// runCloud runs a cloud of A with the peer in its list until the test ends.
func runCloud(t *testing.T, p *javaPeer, change func(*Config)) (*Cloud, *fakeComet) {
	t.Helper()
	c, f := newTestCloud(t, func(cfg *Config) {
		p.known(cfg)
		if change != nil {
			change(cfg)
		}
	})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := c.Run(ctx); err != nil {
			t.Errorf("Run: %v", err)
		}
	}()
	stop := sync.OnceFunc(func() { cancel(); <-done })
	t.Cleanup(stop)
	return c, f
}

// shakes is the peer's own handshake with us, as our comet would pass it on. It comes after the reply
// to ours: a link that has waited some time for that reply would take it as a reason to dial anew.
func (p *javaPeer) shakes(c *Cloud) {
	p.t.Helper()
	eventually(p.t, func() bool { return c.stateOf(p.url()) == Handshaken })
	ext := extOf(p.url(), "java-1")
	ext.AliasURL = p.url()
	c.handshakeFrom(p.t, "inbound", ext)
}

func TestHandshakeAndJoinOnTheWire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newJavaPeer(t)
		c, f := runCloud(t, p, func(cfg *Config) { cfg.Channels = []string{"/static/**"} })
		c.Interest("/chat", true)

		shake := p.batch()
		if len(shake) != 1 || shake[0].Channel != bayeux.MetaHandshake {
			t.Fatalf("first came %q", lines(shake))
		}
		want := `{"org.cometd.oort":{"oortURL":"` + urlA + `","oortId":"` + c.ID() + `","oortSecret":"` + encodeSecret("s") + `","cometURL":"` + p.url() + `"},"ack":true,"halley.received":0,"halley.maxMessageSize":16777216}`
		if got := string(shake[0].Ext); got != want {
			t.Errorf("ext  %s\nwant %s", got, want)
		}
		if got := string(shake[0].SupportedConnectionTypes); got != `["long-polling"]` { // the WebSocket did not open
			t.Errorf("supportedConnectionTypes %s", got)
		}

		p.shakes(c)
		equal(t, "the join", lines(p.batch()), []string{
			"/meta/subscribe /oort/cloud", "/meta/subscribe /chat", "/meta/subscribe /static/**",
			`/oort/cloud ["` + p.url() + `"]`,
			`/service/oort {"oortId":"` + c.ID() + `","oortURL":"` + urlA + `"}`,
		})
		c.Interest("/more", true)
		c.Confirmed(t.Context(), "/more")
		equal(t, "afterwards", lines(p.batch()), []string{"/meta/subscribe /more"})
		c.Interest("/chat", false)
		equal(t, "afterwards", lines(p.batch()), []string{"/meta/unsubscribe /chat"})

		p.deliver <- `{"channel":"/oort/cloud","data":["http://evil.example/"]},{"channel":"/service/oort","data":{}},{"channel":"/seti/all","data":1},{"channel":"/more","data":{"a":1},"ext":{"e":2}}`
		p.deliver <- `{"channel":"/more","data":2}`
		eventually(t, func() bool {
			f.mu.Lock()
			defer f.mu.Unlock()
			return len(f.delivered) == 2
		})
		equal(t, "delivered", f.delivered, []string{`/more {"a":1}`, "/more 2"})
		if n := c.counts.dropped[DropCluster].Load() + c.counts.dropped[DropNotBroadcast].Load(); n != 3 {
			t.Errorf("%d dropped", n)
		}
		equal(t, "links", c.linkURLs(), []string{p.url()})
	})
}

func TestGoodbyeOnTheWire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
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
	synctest.Test(t, func(t *testing.T) {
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
	synctest.Test(t, func(t *testing.T) {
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

// An ordinary CometD server answers without Oort's ext, and is left in peace.
func TestServerWithoutOortIsNotJoined(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.WarnLevel)
		p := newJavaPeer(t)
		plain := p.listen(8081, func(w http.ResponseWriter, r *http.Request) {
			rec := httptest.NewRecorder()
			p.serve(rec, r)
			w.WriteHeader(rec.Code)
			io.WriteString(w, strings.Replace(rec.Body.String(), ExtKey, "something else", 1))
		})
		c, _ := runCloud(t, p, func(cfg *Config) {
			cfg.Static = []string{plain}
			cfg.Log = zap.New(core)
		})
		p.batch()
		eventually(t, func() bool { return logs.FilterMessageSnippet("no Oort comet").Len() == 1 })
		if got := c.stateOf(plain); got != Handshaken {
			t.Errorf("link is %v", got)
		}
	})
}

// Whatever the peer advises: "none" is what released comets and CometD say.
func TestRefusedLinkIsTriedAgainAndLoggedOnce(t *testing.T) {
	for _, advice := range []string{"none", "handshake", "retry"} {
		t.Run(advice, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { testRefusedLink(t, advice) })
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
	if n := logs.FilterMessageSnippet("refuses our handshake").Len(); n != 1 {
		t.Errorf("logged %d times", n)
	}
}

// eventually waits for a condition.
func eventually(t *testing.T, ok func() bool) {
	t.Helper()
	testenv.Until(t, 15*time.Second, "a condition", ok)
}

func TestSecretOfOlderCometD(t *testing.T) {
	const sha1OfS = "oPFJCiDQIRyZe0S8NX4Zct6riuM=" // printf s | openssl dgst -sha1 -binary | base64
	secretOf := func(m *bayeux.Message) string { return m.ExtField(ExtKey).Field("oortSecret").Text() }
	synctest.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.WarnLevel)
		p := newJavaPeer(t)
		p.refuseIf(func(m *bayeux.Message) string {
			if m.Channel == bayeux.MetaHandshake && secretOf(m) != sha1OfS {
				return "403::Handshake denied"
			}
			return ""
		})
		c, _ := runCloud(t, p, func(cfg *Config) { cfg.Secret, cfg.OtherSecrets, cfg.Log = "new", []string{"s"}, zap.New(core) })
		for i, want := range []string{encodeSecret("new"), encodeSecret("s"), encodeOldSecret("new"), sha1OfS} {
			if got := secretOf(&p.batch()[0]); got != want {
				t.Errorf("offer %d is %s, want %s", i, got, want)
			}
		}
		eventually(t, func() bool { return c.stateOf(p.url()) == Handshaken })
		if logs.Len() > 0 {
			t.Errorf("warned: %v", logs.All())
		}
		for secret, want := range map[string]bool{sha1OfS: true, encodeOldSecret("another"): false} {
			ext := extOf(p.url(), "java-1")
			ext.Secret = secret
			if _, got := c.PeerHandshake("inbound", mustJSON(ext)); got != want {
				t.Errorf("%s: accepted is %v", secret, got)
			}
		}
	})
}
