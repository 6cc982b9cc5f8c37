//go:build e2e

package java

import (
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
	"github.com/halleycomet/halley/internal/test/testenv"
)

var (
	seed   = flag.Uint64("seed", 1, "of the generated names and messages; 0 takes a random one")
	rounds = flag.Int("rounds", 150, "how many names and messages are generated for each link")
)

// generator makes names and messages that a comet accepts, mostly from the edges of their grammars.
type generator struct{ *rand.Rand }

func newGenerator(t *testing.T) generator {
	t.Helper()
	n := *seed
	if n == 0 {
		n = rand.Uint64()
	}
	t.Logf("-seed %d", n)
	return generator{rand.New(rand.NewPCG(n, 0))}
}

func (g generator) pick(from ...string) string { return from[g.IntN(len(from))] }

// repeat joins up to most results of part.
func (g generator) repeat(most int, separator string, part func() string) string {
	parts := make([]string, g.IntN(most+1))
	for i := range parts {
		parts[i] = part()
	}
	return strings.Join(parts, separator)
}

// name returns a channel or a pattern. Only [bayeux.ValidChannel] limits its characters.
func (g generator) name(pattern bool) string {
	for {
		name := g.pick("/g/", "/g/", "/g/", "/") + g.repeat(3, "/", func() string {
			return g.repeat(2, "", func() string {
				return g.pick("a", " ", "{x}", "*", string(rune(g.IntN(256))), g.pick("{}", ".", strings.Repeat("b/", 200)))
			})
		}) + g.pick("", "", "/*", "/**") + g.pick("", "", "/")
		if bayeux.ValidChannel(name) && bayeux.IsWild(bayeux.CleanChannel(name)) == pattern {
			return name
		}
	}
}

func (g generator) text() string {
	return `"` + g.repeat(3, "", func() string {
		return g.pick("a", `\"`, `\\`, `\/`, `\b\f\n\r\t`, `\u0000`, `\ud800`, `\uDC00`, "\U0001F600", "\u2028", "\uffff", "\x7f", "/*", "[I",
			"java.lang.String", "org.eclipse.jetty.util.ajax.JSON$Convertible", fmt.Sprintf(`\u%04x`, g.IntN(1<<16)), strings.Repeat("ä", 600))
	}) + `"`
}

func (g generator) number() string {
	return g.pick("", "-") + g.pick("0", "7", "9223372036854775807", "9223372036854775808", fmt.Sprint(g.Uint64()), strings.Repeat("9", 400)) +
		g.pick("", "", ".0", ".5") + g.pick("", "", "", "e0", "E+2", "e-999", "e999")
}

func (g generator) member(depth int) string {
	name := g.pick("class", "x-class", "Channel", "DATA", "binary", "ack", "timestamp", "version", "__proto__", "x-messages")
	return g.pick(`"`+name+`"`, g.text()) + g.pick(":", "\t:\r\n ") + g.value(depth)
}

func (g generator) value(depth int) string {
	switch kind := g.IntN(5); {
	case kind == 0 && depth > 0:
		return "[ " + g.repeat(3, ",", func() string { return g.value(depth - 1) }) + "]"
	case kind == 1 && depth > 0:
		return "{" + g.repeat(3, " , ", func() string { return g.member(depth - 1) }) + "}"
	}
	return g.pick(g.text(), g.number(), g.pick("null", "true", "false", strings.Repeat("[", 120)+strings.Repeat("]", 120)))
}

// dataAndFields returns the rest of a message after "data":.
func (g generator) dataAndFields() string {
	field := g.pick("ext", "ext", "advice", "successful", "error", "subscription", "connectionType", "supportedConnectionTypes")
	return g.value(3) + g.pick("", `,"`+field+`":`+g.value(2)) + g.pick("", ","+g.member(1))
}

// awaitNumbers wants the numbers of all rounds on a channel, once and in order.
func awaitNumbers(t *testing.T, c *wire.Client, channel string) {
	t.Helper()
	var got, want []string
	for i := range *rounds {
		want = append(want, fmt.Sprint(i))
	}
	proc.Until(t, proc.Patience, "all ordinary messages arrive on "+channel, func() error {
		got = nil
		for _, m := range c.Received() {
			if m.Channel == channel {
				got = append(got, string(m.Data))
			}
		}
		if !slices.Equal(got, want) {
			return fmt.Errorf("got %v, failures %.300q", got, c.Failures())
		}
		return nil
	})
}

func clientAt(t *testing.T, url string) *wire.Client {
	t.Helper()
	c := wire.New(t, url)
	c.Cookie = "BAYEUX_BROWSER=client" // CometD finds a session by it
	c.MustHandshake()
	return c
}

// listenAt returns a subscriber. It must not publish: those answers would carry messages too, and overtake its polls.
func listenAt(t *testing.T, url, channel string) *wire.Client {
	t.Helper()
	c := clientAt(t, url)
	c.MustSubscribe(channel)
	c.Listen()
	return c
}

// Whatever clients publish or subscribe to, both links go on, and so does a client of the Java server. CometD has another
// JSON parser for each transport.
func TestGeneratedMessagesStopNoLink(t *testing.T) {
	proc.Slow(t)
	for _, transports := range []string{"websocket,long-polling", "long-polling"} {
		t.Run(transports, func(t *testing.T) {
			if transports == "long-polling" {
				proc.Repeats(t, "the test with a link on a WebSocket")
			}
			g, c := newGenerator(t), cloud.New(t)
			j := peer.StartJava(t, "java", c.Secret, []string{"/g/**", "/back"}, nil)
			m := c.Comet("comet-1", "--oort", j.URL, "--allowed-transports", transports)
			joined(t, j, m, m.URL())
			theirs, ours := listenAt(t, j.URL, "/g/**"), listenAt(t, m.URL(), "/back")
			stranger, publisher := clientAt(t, m.URL()), clientAt(t, j.URL)
			for i := range *rounds {
				stranger.MustSubscribe(g.name(i%2 == 0))
				stranger.MustPublish(g.name(false), "1")
				stranger.MustPublish("/g/data", g.dataAndFields())
				stranger.MustPublish("/g/forth", fmt.Sprint(i))
				publisher.MustPublish("/back", fmt.Sprint(i))
				if i%10 == 0 {
					stranger.Disconnect()
					stranger.MustHandshake()
				}
			}
			awaitNumbers(t, theirs, "/g/forth")
			awaitNumbers(t, ours, "/back")
			if n := j.Times("left"); n > 0 {
				t.Errorf("the comet has left %d times", n)
			}
		})
	}
}

func TestGeneratedMessagesToAUserStopNoLink(t *testing.T) {
	proc.Slow(t)
	g := newGenerator(t)
	j := startJava(t, "java", testenv.Addr(t)).populate(1)
	m := startGo(t, "go", testenv.Addr(t), j.url)
	agree(t, j, m)
	for i := range *rounds {
		for _, c := range []command{
			{Do: "send", Users: j.users, Channel: g.name(false), Data: json.RawMessage(g.value(3))},
			{Do: "send", Users: j.users, Channel: "/forth", Data: json.RawMessage(fmt.Sprint(i))},
		} {
			line, _ := json.Marshal(c)
			if err := m.Send(string(line)); err != nil {
				t.Fatal(err)
			}
		}
	}
	awaitNumbers(t, j.client, "/forth")
}
