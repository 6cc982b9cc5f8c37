//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"syscall"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
	"github.com/halleycomet/halley/internal/net/wsframe"
)

// What clients sent to a comet that stands still until it is given up is not published when
// it goes on: they were told that it is lost, and have said other things since.
func TestStandstillPublishesNothingTooLate(t *testing.T) {
	proc.Slow(t)
	const lost = "502::comet_lost"
	c := cloud.New(t)
	comets := c.Comets(2)
	b := c.Balancer("balancer", "--check-timeout", "500ms")
	b.Covers(comets...)

	socket := wire.MustOpen(t, b.URL(), "")
	id := socket.MustHandshake()
	var speaker *wire.Client
	proc.Until(t, proc.Patience, "a session at the same comet", func() error {
		speaker = wire.New(t, b.URL())
		speaker.MustHandshake()
		if speaker.ClientID[:8] != id[:8] { // the tag of the comet
			speaker.Close()
			return errors.New("it is at the other one")
		}
		return nil
	})
	frozen := owner(t, comets, speaker.ClientID)
	listener := elsewhere(t, b, comets, frozen, "/news")

	frozen.Freeze()
	if err := socket.Write(wsframe.OpText, fmt.Appendf(nil, `[{"channel":"/news","clientId":%q,"data":"too late by WebSocket","id":"9"}]`, id)); err != nil {
		t.Fatal(err)
	}
	if m, err := speaker.Publish("/news", `"too late by HTTP"`); err != nil || m.Error != lost {
		t.Fatalf("the publish was answered %q, %v", m.Error, err)
	}
	if m, _, err := socket.Answer("9", proc.Patience); err != nil || m.Error != lost {
		t.Fatalf("the publish over WebSocket was answered %q, %v", m.Error, err)
	}
	speaker.MustHandshake()
	speaker.MustPublish("/news", `"in time"`)
	listener.Await(proc.Patience, "/news", `"in time"`)

	frozen.Signal(syscall.SIGCONT)
	proc.Until(t, proc.Patience, "it reads what was sent", func() error {
		if m := listener.Received(); len(m) > 1 {
			t.Fatalf("published too late: %s", m[1].Data)
		}
		if n := frozen.Errors(lost); n < 2 {
			return fmt.Errorf("%v of 2 were refused", n)
		}
		return nil
	})
}

// What such a comet then has for clients whose WebSockets have gone elsewhere meanwhile waits in their
// sessions, and is not written to nobody.
func TestStandstillKeepsWhatNobodyReads(t *testing.T) {
	proc.Slow(t)
	c := cloud.New(t)
	comets := c.Comets(2)
	b := c.Balancer("balancer", "--check-timeout", "500ms")
	b.Covers(comets...)
	probe := wire.New(t, b.URL())
	probe.MustHandshake()
	frozen := owner(t, comets, probe.ClientID)
	speaker := elsewhere(t, b, comets, frozen, "/others")

	listeners := map[string]*wire.Socket{}
	for i := 1; len(listeners) < 10; i++ {
		s := wire.MustOpen(t, b.URL(), fmt.Sprintf("127.0.1.%d", i))
		if id := s.MustHandshake(); id[:8] == probe.ClientID[:8] {
			s.MustAsk(fmt.Sprintf(`[{"channel":"/meta/connect","connectionType":"websocket","clientId":%q,"id":"c"}]`, id), "c")
			if err := s.Write(wsframe.OpText, fmt.Appendf(nil, `[{"channel":"/meta/connect","connectionType":"websocket","clientId":%q,"id":"held"}]`, id)); err != nil {
				t.Fatal(err)
			}
			// The reply shows that the comet has read the connect. Read after the standstill, it could take the session back.
			s.MustAsk(fmt.Sprintf(`[{"channel":"/meta/subscribe","subscription":"/news","clientId":%q,"id":"s"}]`, id), "s")
			listeners[id] = s
		}
	}
	frozen.Freeze()
	const last = 9
	for i := range last + 1 {
		speaker.MustPublish("/news", fmt.Sprint(i))
	}
	for _, s := range listeners {
		if m, _, err := s.Answer("held", proc.Patience); err != nil || m.Error != "402::session_unknown" {
			t.Fatalf("the connect was answered %q, %v", m.Error, err)
		}
	}
	frozen.Signal(syscall.SIGCONT)
	want := float64(len(listeners) * (last + 1))
	proc.Until(t, proc.Patience, "all messages wait in the sessions, which have lost their WebSockets", func() error {
		queued, sockets := frozen.Counter("halley_comet_queue_messages"), frozen.Counter("halley_comet_websockets")
		if queued < want || sockets > 1 { // One is the other comet's link.
			return fmt.Errorf("%v of %v messages are queued, and %v WebSockets are open", queued, want, sockets)
		}
		return nil
	})
}
