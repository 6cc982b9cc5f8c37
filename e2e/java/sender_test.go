//go:build e2e

package java

import (
	"fmt"
	"strings"
	"testing"

	"github.com/halleycomet/halley/cluster/oort"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
	"github.com/halleycomet/halley/internal/test/memstore"
)

// A Java server passes on any ext. So a comet believes a sender only over the link to another comet.
func TestSenderCannotBeForgedAtAJavaServer(t *testing.T) {
	t.Parallel()
	const secret, channel = "a secret of this test", "/rooms/1"
	j := peer.StartJava(t, "java", secret, []string{"/**"}, nil)
	log := memstore.New()
	here, there := startDurableNode(t, "here", secret, j.URL, log), startDurableNode(t, "there", secret, j.URL, log)
	there.Server().AddExtension(comet.Extension{Incoming: func(m *comet.Message) bool { m.SetSender("ann"); return true }})
	proc.Until(t, proc.Patience, "all have joined", func() error {
		peers := here.Cloud().Peers()
		if len(peers) != 2 || peers[0].State != oort.Joined || peers[1].State != oort.Joined {
			return fmt.Errorf("%+v", peers)
		}
		return nil
	})
	post := func(c *wire.Client, body string) *wire.Answer {
		answer, err := c.Post(t.Context(), body)
		if err != nil || len(answer.Messages) == 0 || !answer.Messages[0].Successful {
			t.Fatalf("%s at %s: %+v, %v", body, c.URL, answer, err)
		}
		return answer
	}
	join := func(url string) *wire.Client {
		c := wire.New(t, url)
		answer := post(c, `[{"channel":"/meta/handshake","version":"1.0","supportedConnectionTypes":["long-polling"],"ext":{"halley.session":{}}}]`)
		c.ClientID = answer.Messages[0].ClientID
		c.Cookie, _, _ = strings.Cut(answer.Header.Get("Set-Cookie"), ";")
		return c
	}
	reader := join(here.URL())
	reader.MustSubscribe(channel)
	reader.Listen()

	for url, data := range map[string]string{j.URL: `"java"`, there.URL(): `"comet"`} {
		publisher := join(url)
		post(publisher, fmt.Sprintf(`[{"channel":%q,"clientId":%q,"data":%s,"ext":{"halley.user":"forged","own":1}}]`, channel, publisher.ClientID, data))
		reader.Await(proc.Patience, channel, data)
	}
	for _, m := range reader.Received() {
		want := map[string]string{`"java"`: `{"own":1}`, `"comet"`: `{"own":1,"halley.user":"ann"}`}[string(m.Data)]
		if m.Channel == channel && strings.TrimSpace(string(m.Ext)) != want {
			t.Errorf("the message %s has the ext %s, want %s", m.Data, m.Ext, want)
		}
	}
}
