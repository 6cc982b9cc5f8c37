package comet

import (
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/halleycomet/halley/internal/net/tcpinfo"
)

// makeHalfOpen has the socket drop every packet of its client, by demanding a higher TTL than they have.
func (k *socket) makeHalfOpen(t *testing.T) {
	t.Helper()
	eventually(t, "the acknowledgement of all bytes", func() bool { return tcpinfo.UnacknowledgedOn(k.NetConn()) == 0 })
	raw, err := k.NetConn().(syscall.Conn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	raw.Control(func(fd uintptr) {
		if err := unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_MINTTL, 255); err != nil {
			t.Error(err)
		}
	})
}

func TestBrokenWebSocketEndsASessionOnlyForAMessage(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ hasMessage, hasReply bool }{
		"nothing":           {},
		"reply":             {hasReply: true},
		"message":           {hasMessage: true},
		"message and reply": {hasMessage: true, hasReply: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := start(t, nil)
			client, publisher := f.ws().shake("/b"), f.connected()
			client.say(connectBody)
			f.waitHeld(client.id)
			publish(f, publisher, "/b", 1)
			client.hear()
			session := f.session(client.id)
			k := session.socket()
			k.makeHalfOpen(t)
			if c.hasMessage {
				publish(f, publisher, "/b", 2)
				client.hear()
			}
			if c.hasReply {
				session.endHeldConnect(outcomeTimeout)
				client.hear()
			}
			k.Abort()
			eventually(t, "the end of the socket", func() bool { return len(f.sockets()) == 0 })
			if c.hasMessage {
				eventually(t, "the end of the session", func() bool { return f.cutsBy(dropInTransit) == 1 })
				mustHold(t, f.post(client.id, connectBody), "402::session_unknown")
				return
			}
			publish(f, publisher, "/b", 3)
			mustHold(t, f.post(client.id, connectBody), `"data":3`, `"successful":true`)
		})
	}
}
