package tunnel

import (
	"net"

	"github.com/halleycomet/halley/internal/wsframe"
)

// Mover watches a tunnel's traffic, so that the client can continue with another comet on the same
// WebSocket. The tunnel's loop calls the methods, which must not block. Tunnels carried by goroutines
// do not use a Mover.
type Mover interface {
	// Says receives bytes from the client and returns the bytes to forward to the comet now. If stays is
	// false, the client belongs to another comet and leaves this tunnel.
	Says(p []byte) (pass []byte, stays bool)
	// Hears receives bytes from the comet.
	Hears(p []byte)
	// Survives reports whether the client can continue after the tunnel ends, and returns the frames to
	// send to the client first. why is None if the comet ended the tunnel. code is the comet's close code,
	// or 0 if there was no close frame. Once Survives has returned true, it is not called again.
	Survives(why End, code wsframe.Code) (last []byte, ok bool)
	// Leaves takes over the connection of a client that continues. The tunnel then ends.
	Leaves(client net.Conn)
}

// closing returns the code of the comet's close frame at the start of p, or NoStatus if the frame is
// incomplete.
func closing(p []byte) wsframe.Code {
	h, n := wsframe.ParseHeader(p)
	if n == 0 || uint64(len(p)-n) < h.Size {
		return wsframe.NoStatus
	}
	return wsframe.CodeOf(p[n : n+int(h.Size)])
}

// says forwards bytes from the client, through the mover if there is one.
func (t *looped) says(p []byte) bool {
	if t.mover != nil {
		pass, stays := t.mover.Says(p)
		if p = pass; !stays {
			_, _ = t.comet.Write(wsframe.MaskedClose(wsframe.GoingAway)) // no need to wait for the comet's answer
			return t.letGo(nil)
		}
	}
	return len(p) == 0 || t.pass(&t.up, p)
}

// survives lets the client continue without this comet, and reports whether that was possible.
func (t *looped) survives(code wsframe.Code) bool {
	if t.mover == nil || t.told || t.up.over || t.said.Closed() || !t.frames.BetweenMessages() {
		return false
	}
	why := t.isShut()
	if why == None {
		why = t.Asked()
	}
	last, ok := t.mover.Survives(why, code)
	if ok {
		t.letGo(last)
	}
	return ok
}

// letGo closes the comet's side, and releases the client once all its data is written.
func (t *looped) letGo(last []byte) bool {
	t.told, t.moves = true, true
	if t.isShut().lost() {
		t.comet.Abort()
	} else {
		t.comet.Close()
	}
	t.deaf, t.down.over = true, true
	t.up.drop()
	if !t.write(&t.down, last) {
		return false
	}
	if t.down.kept != nil {
		t.lingers(&t.client)
		return true
	}
	return t.depart()
}

// depart hands the client to the mover, after all its data is written.
func (t *looped) depart() bool {
	client, err := t.client.Release()
	if err == nil {
		t.mover.Leaves(client)
	}
	t.finish()
	return false
}
