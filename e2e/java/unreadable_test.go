//go:build e2e

package java

import (
	"fmt"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
)

// What Jetty's parser fails on is dropped, and no other message is lost or doubled for it.
func TestMessagesThatAJavaServerCannotRead(t *testing.T) {
	proc.Slow(t)
	c := cloud.New(t)
	j := peer.StartJava(t, "java", c.Secret, []string{"/chat/**"}, nil)
	m := c.Comet("comet-1", "--oort", j.URL)
	joined(t, j, m, m.URL())
	theirs := peer.Start(t, peer.Options{Project: peer.JavaScript(), URL: j.URL, Transport: peer.WebSocket})
	theirs.Subscribe("/chat/room")
	theirs.Subscribed(proc.Patience, 0, "/chat/room")
	ours := wire.New(t, m.URL())
	ours.MustHandshake()

	unreadable := []string{`{"class":"org.eclipse.jetty.util.ajax.JSON$Convertible"}`, `{"class":1}`, `[{"x-cl\u0061ss":{}}]`}
	odd := []string{
		`{"class":"first"}`, `{"class":null}`, `{"class":"java.lang.String"}`, `{"x-class":"a"}`, `"\ud800"`, `{"":1}`,
		`[9223372036854775808,-9223372036854775808,1E+2,-0.0e-1]`, strings.Repeat("[", 120) + strings.Repeat("]", 120),
	}
	all := append(unreadable, odd...)
	ours.MustPublish("/chat/room", `{"n":0}`)
	for i, data := range all {
		ours.MustPublish("/chat/room", data)
		ours.MustPublish("/chat/room", fmt.Sprintf(`{"n":%d}`, i+1))
	}
	for i := range len(all) + 1 {
		theirs.Message(proc.Patience, 0, "/chat/room", fmt.Sprintf(`{"n":%d}`, i))
	}
	if got, want := theirs.Times("message"), len(all)+1+len(odd); got != want {
		t.Errorf("%d messages, want %d", got, want)
	}
	proc.Until(t, proc.Patience, "the comet logs the loss", func() error {
		if !strings.Contains(m.Log(), "JSON parser fails") {
			return errNone
		}
		return nil
	})
}
