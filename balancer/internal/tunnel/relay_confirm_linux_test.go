package tunnel

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/halleycomet/halley/internal/net/wsframe"
)

func (h *manualTunnel) isCutOff() bool { return h.l.owner.(*owner).cutOffs.Load() > 0 }

// makeHalfOpen has the tunnel's socket drop every packet of the client, by demanding a higher TTL than they have. A socket
// filter would need a privilege.
func (h *manualTunnel) makeHalfOpen() {
	h.do(func() {
		h.l.client.Control(func(fd uintptr) {
			if err := unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_MINTTL, 255); err != nil {
				h.t.Error(err)
			}
		})
	})
}

func TestClientThatLeavesWhileBehindIsCutOff(t *testing.T) {
	for name, leave := range map[string]func(*manualTunnel){
		"close frame": func(h *manualTunnel) { h.client.Write(wsframe.MaskedClose(wsframe.Normal)) },
		"EOF":         func(h *manualTunnel) { h.client.CloseWrite() },
		"reset":       func(h *manualTunnel) { ResetConn(h.wire.peer) },
	} {
		t.Run(name, func(t *testing.T) {
			everyKind(t, func(t *testing.T, k kind) {
				h := k.newManualTunnel(t, time.Minute)
				h.do(func() { h.l.forward(&h.l.down, wsframe.TextFrame(false, make([]byte, 256<<10))) })
				leave(h)
				if k == overTLS { // Such a socket is read again only when its writes have caught up with the kernel.
					h.do(func() {
						h.l.client.Control(func(fd uintptr) { unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_SNDBUF, 1<<20) })
					})
				}
				until(t, "the client is cut off", h.isCutOff)
			})
		})
	}
}

func TestHalfOpenTunnelIsCutOffOnlyForAMessage(t *testing.T) {
	message := wsframe.TextFrame(false, []byte(`[{"channel":"/a","data":1}]`))
	for name, c := range map[string]struct {
		beforeClose, afterClose []byte
		isReply, want           bool
	}{
		"nothing":      {},
		"ping":         {beforeClose: wsframe.AppendFrame(nil, wsframe.Fin|wsframe.OpPing, make([]byte, 100))},
		"message":      {beforeClose: message, want: true},
		"reply":        {beforeClose: message, isReply: true},
		"late close":   {afterClose: wsframe.CloseFrame(wsframe.Normal)},
		"late message": {afterClose: message, want: true},
	} {
		t.Run(name, func(t *testing.T) {
			everyKind(t, func(t *testing.T, k kind) {
				h := k.newManualTunnel(t, time.Minute)
				h.comet.Write(message)
				h.expectBytes(h.client, message)
				until(t, "the first message is acknowledged", func() (yes bool) {
					h.do(func() { yes = h.l.unacknowledged(clientSide) == 0 })
					return yes
				})
				h.makeHalfOpen()
				h.l.owner.(*owner).seesReplies.Store(c.isReply)
				if c.beforeClose != nil {
					h.comet.Write(c.beforeClose)
					h.expectBytes(h.client, c.beforeClose)
				}
				h.l.CloseNow(Stopping)
				h.do(func() {
					h.l.forwardRead(&h.l.down, c.afterClose)
					h.l.closeBoth()
				})
				if got := h.isCutOff(); got != c.want {
					t.Errorf("the client is cut off: %t, want %t", got, c.want)
				}
			})
		})
	}
}
