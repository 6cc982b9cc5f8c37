package oort_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/cluster/oort"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/files/tlsfiles"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

// secure is a plan for comets that trust each other's certificates by an authority.
func secure(t *testing.T, m oort.Members, of, trusted *tlstest.Authority, log *zap.Logger) plan {
	t.Helper()
	pair, err := tlsfiles.Load(of.Pair(t, t.TempDir(), time.Now().Add(time.Hour)))
	if err != nil {
		t.Fatal(err)
	}
	addr := "localhost:" + testenv.Port(t) // The certificate has that name.
	return plan{addr: addr, members: m, tls: pair.Server(), change: func(cfg *oort.Config) {
		cfg.TLS, err = tlsfiles.Client(trusted.File)
		if err != nil {
			t.Fatal(err)
		}
		cfg.Log = log
	}}
}

func TestLinksOverTLS(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		authority, m := tlstest.New(t), newMembers()
		a := start(t, secure(t, m, authority, authority, zap.NewNop()))
		b := start(t, secure(t, m, authority, authority, zap.NewNop()))
		m.set(a, b)
		mesh(t, a, b)
		sub, pub := a.user(t), b.user(t)
		sub.subscribe("/news")
		pub.publish("/news", `"hello"`)
		sub.gets(`/news "hello"`)
	})
}

// A comet with an untrusted certificate gets no link. That is logged once, even for a comet known only by gossip.
func TestUntrustedComet(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		ours, theirs, m := tlstest.New(t), tlstest.New(t), newMembers()
		core, said := observer.New(zap.WarnLevel)
		a := start(t, secure(t, m, ours, ours, zap.New(core)))
		b := start(t, secure(t, m, theirs, ours, zap.NewNop()))
		m.set(a, b)
		refusals := func() (lines []string) {
			for _, e := range said.All() {
				if e.ContextMap()["url"] == b.url {
					lines = append(lines, e.Message+": "+e.ContextMap()["error"].(string))
				}
			}
			return lines
		}
		eventually(t, func() bool { return len(refusals()) > 0 }, func() string { return "not a word of it" })
		if a.joined(b) || b.joined(a) {
			t.Error("joined all the same")
		}
		b.stop()
		if got := refusals(); len(got) != 1 || !strings.Contains(got[0], "certificate of a comet is not trusted") || !strings.Contains(got[0], "x509: ") {
			t.Errorf("says %q", got)
		}
	})
}

// What a comet takes from its clients reaches the other comets, however large it is.
func TestLargeMessagesCross(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		m := newMembers()
		large := func(c *comet.Config) { c.MaxMessageSize, c.MaxQueueBytes = 8<<20, 64<<20 }
		a := start(t, plan{members: m, comet: large})
		b := start(t, plan{members: m, comet: large})
		m.set(a, b)
		mesh(t, a, b)
		got := make(chan string, 10)
		sub := b.comet.NewLocalSession()
		if err := sub.Handshake(""); err != nil {
			t.Fatal(err)
		}
		if err := sub.Subscribe("/b", func(m *bayeux.Message) { got <- fmt.Sprint(len(m.Data)) }); err != nil {
			t.Fatal(err)
		}
		pub := a.user(t)
		pub.publish("/b", `"`+strings.Repeat("x", 7<<20)+`"`)
		pub.publish("/b", `1`)
		for _, want := range []string{fmt.Sprint(7<<20 + 2), "1"} {
			select {
			case size := <-got:
				if size != want {
					t.Errorf("got %s bytes, want %s", size, want)
				}
			case <-time.After(20 * time.Second):
				t.Fatalf("%s bytes did not come", want)
			}
		}
	})
}

// A message over the peer's announced limit is dropped and logged. The other comet learns of the gap, and messages flow again.
func TestTooLargeForTheOtherComet(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		m := newMembers()
		core, said := observer.New(zap.InfoLevel)
		a := start(t, plan{members: m, comet: func(c *comet.Config) {
			c.MaxMessageSize, c.MaxQueueBytes, c.Log = 8<<20, 64<<20, zap.New(core)
		}})
		b := start(t, plan{members: m, change: func(c *oort.Config) { c.MaxMessageSize = 1 << 20 }, comet: func(c *comet.Config) { c.Log = zap.New(core) }})
		m.set(a, b)
		mesh(t, a, b)
		sub, pub := b.user(t), a.user(t)
		sub.subscribe("/b")
		pub.publish("/b", `"`+strings.Repeat("x", 2<<20)+`"`)
		for _, line := range []string{"larger than its receiver accepts", "ending sessions that may have missed"} {
			eventually(t, func() bool { return said.FilterMessageSnippet(line).Len() == 1 }, func() string { return "the log lacks: " + line })
		}
		mesh(t, a, b)
		next := b.user(t)
		next.subscribe("/b")
		pub.publish("/b", `1`)
		next.gets("/b 1")
	})
}

func TestParseSecrets(t *testing.T) {
	t.Parallel()
	for list, want := range map[string][]string{
		" one ":    {" one "},
		"old, new": {"old", "new", "old, new"},
		",a,,a,":   {"a", ",a,,a,"},
		",":        {","},
	} {
		first, others := oort.ParseSecrets(list)
		if got := append([]string{first}, others...); !slices.Equal(got, want) {
			t.Errorf("%q is read as %q, want %q", list, got, want)
		}
	}
}

func TestSecretsThatCanBeGuessedAreRefused(t *testing.T) {
	t.Parallel()
	for list, want := range map[string]string{
		"abc":                    "",
		"secret,another":         "",
		"k7,Qz!r9Lw#2vTe5":       "fewer than 6 characters",
		"a long secret, short":   "fewer than 6 characters",
		"loopback":               "public word",
		"a new secret, loopback": "public word",
	} {
		cfg := oort.DefaultConfig()
		cfg.URL = "http://127.0.0.1:8081/cometd"
		cfg.Secret, cfg.OtherSecrets = oort.ParseSecrets(list)
		err := cfg.Validate()
		if isRefused := err != nil; isRefused != (want != "") || (isRefused && !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: got %v, want %q", list, err, want)
		}
	}
}

// The other comet takes its text as one secret, as CometD does.
func TestAnySecretOfTheListLinks(t *testing.T) {
	t.Parallel()
	for _, theirs := range []string{"recent", "former", "recent,former"} {
		t.Run(theirs, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				core, said := observer.New(zap.WarnLevel)
				other := start(t, plan{change: func(c *oort.Config) { c.Secret = theirs }})
				n := start(t, plan{change: func(c *oort.Config) {
					c.Secret, c.OtherSecrets = oort.ParseSecrets("recent,former")
					c.Static, c.Log = []string{other.url}, zap.New(core)
				}})
				mesh(t, n, other)
				if refused := said.FilterMessageSnippet("refuses this comet's handshake"); refused.Len() > 0 {
					t.Errorf("it paused between its secrets: %v", refused.All())
				}
			})
		})
	}
}

func TestListWithoutTheSecretIsRefused(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		other := start(t, plan{change: func(c *oort.Config) { c.Secret, c.OtherSecrets = oort.ParseSecrets("secret-a,secret-b") }})
		n := start(t, plan{change: func(c *oort.Config) {
			c.Secret, c.OtherSecrets = oort.ParseSecrets("secret-c,secret-d")
			c.Static = []string{other.url}
		}})
		eventually(t, func() bool { return n.cloud.Peers()[0].State == oort.Refused }, func() string { return "not refused" })
		if got := other.metric("halley_oort_refused_total", "secret"); got < 3 {
			t.Errorf("gave up after %v of its 3 secrets", got)
		}
	})
}

func TestNameIsWithheldFromCometDAlone(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		hidden, want []string
		denied       float64
	}{
		"Halley": {want: []string{"/a/ /b 1", "/a/b  1", "/{x}/b 1", "/a/b.c 1"}},
		"CometD": {hidden: []string{bayeux.ExtReceived}, want: []string{"/a/b.c 1"}, denied: 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				m, link := newMembers(), &meddler{keys: tt.hidden}
				a, b := start(t, plan{members: m}), start(t, plan{members: m, change: link.dialAndObserve("/{x}/*", "/a/**")})
				m.set(a, b)
				mesh(t, a, b)
				publisher, subscriber := a.user(t), b.user(t)
				subscriber.subscribe("/{x}/*", "/a/**")
				for _, channel := range []string{"/a/ /b", "/a/b ", "/{x}/b", "/a/b.c/"} {
					publisher.publish(channel, "1")
				}
				subscriber.gets(tt.want...)
				if got := b.metric("halley_oort_denied_total", ""); got != tt.denied {
					t.Errorf("%v subscriptions denied, want %v", got, tt.denied)
				}
			})
		})
	}
}
