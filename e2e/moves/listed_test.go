//go:build e2e

package moves

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/cut"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

// With listed comets, the cookie and the address of a moved WebSocket still lead to the old comet. When that is back, the
// client's next WebSocket must find the new session all the same, even through a balancer that never saw the move.
func TestMovedSessionIsFoundAmongListedComets(t *testing.T) {
	proc.Slow(t)
	host := peer.StartHost(t, peer.JavaScript(), "")
	for _, check := range []string{"connect", "bayeux"} {
		t.Run(check, func(t *testing.T) {
			s := &scene{T: t, cloud: cloud.New(t)}
			t.Cleanup(s.others.Wait)
			s.add(2)
			list := []string{"http://" + s.comets[0].Listen, "http://" + s.comets[1].Listen}
			s.front = s.cloud.StaticBalancer("balancer", list, "--check", check)
			s.door = cut.New(t, s.front.Listen)
			all := s.enter(host, peer.JavaScript(), 1)
			c := all[0]
			old := s.owner(c)
			speaker := s.speak(s.comets[1-old], 20*time.Millisecond, 0)

			before := marks(all)
			drain(t, s.front, url.PathEscape(list[old]))
			s.kept(all, before, time.Now())
			moved := session(c)

			// A message in transit at the kill would rightly end the session.
			speaker.Stop()
			awaitLast := fmt.Sprintf(`"n":%d`, speaker.Sent())
			proc.Until(t, proc.Patience, "the last message has arrived", func() error {
				if !slices.ContainsFunc(c.All(), func(e peer.Event) bool { return strings.Contains(string(e.Data), awaitLast) }) {
					return errors.New("not yet")
				}
				return nil
			})
			s.front.Kill()
			mark := c.Mark()
			s.cloud.StaticBalancer("successor", list, "--check", check, "--listen", s.front.Listen)
			hears(t, c, "after the restart")
			if session(c) != moved {
				t.Errorf("the client lost its session:%s", story(c, mark, time.Now()))
			}
		})
	}
}
