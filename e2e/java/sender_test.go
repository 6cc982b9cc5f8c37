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
	reader := wire.New(t, here.URL())
	answer, err := reader.Post(t.Context(), `[{"channel":"/meta/handshake","ext":{"halley.session":{}}}]`)
	if err != nil {
		t.Fatal(err)
	}
	reader.ClientID = answer.Messages[0].ClientID
	reader.MustSubscribe(channel)
	reader.Listen()

	for url, data := range map[string]string{j.URL: `"java"`, there.URL(): `"comet"`} {
		publisher := wire.New(t, url)
		publisher.MustHandshake()
		if _, err := publisher.Post(t.Context(), fmt.Sprintf(
			`[{"channel":%q,"clientId":%q,"data":%s,"ext":{"halley.user":"forged","own":1}}]`, channel, publisher.ClientID, data)); err != nil {
			t.Fatal(err)
		}
		reader.Await(proc.Patience, channel, data)
	}
	for _, m := range reader.Received() {
		want := map[string]string{`"java"`: `{"own":1}`, `"comet"`: `{"own":1,"halley.user":"ann"}`}[string(m.Data)]
		if m.Channel == channel && strings.TrimSpace(string(m.Ext)) != want {
			t.Errorf("the message %s has the ext %s, want %s", m.Data, m.Ext, want)
		}
	}
}
