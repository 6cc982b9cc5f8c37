package tunnel

import (
	"time"

	"github.com/halleycomet/halley/balancer/internal/chunk"
	"github.com/halleycomet/halley/balancer/internal/eventloop"
	"github.com/halleycomet/halley/internal/net/tcpinfo"
)

// loopDriver drives a relay whose two connections are sockets of one event loop. It has no goroutine, and reads into the
// loop's scratch buffer. All methods except wake run in the loop's goroutine.
type loopDriver struct {
	relay
	loop          *eventloop.Loop
	client, comet eventloop.Socket
}

// Ready implements eventloop.Handler.
func (l *loopDriver) Ready(s *eventloop.Socket, e eventloop.Events) {
	if s == &l.comet {
		l.handleEvents(cometSide, e)
	} else {
		l.handleEvents(clientSide, e)
	}
}

func (l *loopDriver) socket(s side) *eventloop.Socket {
	if s == cometSide {
		return &l.comet
	}
	return &l.client
}

func (l *loopDriver) read(from side) ([]byte, error) {
	buf := l.loop.Scratch()[:chunk.Size]
	n, err := l.socket(from).Read(buf)
	return buf[:n], err
}

func (l *loopDriver) write(to side, p []byte) (n int, progress bool, err error) {
	n, err = l.socket(to).Write(p)
	return n, l.socket(to).MadeProgress() || n > 0, err
}

func (l *loopDriver) unacknowledged(to side) int { return tcpinfo.Unacknowledged(l.socket(to)) }
func (l *loopDriver) spend(s side, work int)     { l.socket(s).Spend(work) }

func (l *loopDriver) setTimeout(s side, after time.Duration) {
	if after == 0 {
		l.socket(s).ClearTimeout()
	} else {
		l.loop.Timeouts(after).Set(l.socket(s))
	}
}

func (l *loopDriver) close(s side, reset bool) {
	if reset {
		l.socket(s).Abort()
	} else {
		l.socket(s).Close()
	}
}

func (l *loopDriver) closeWrite(s side)   { _ = l.socket(s).CloseWrite() } // fails if the connection has already ended
func (l *loopDriver) isDrained(side) bool { return true }
func (l *loopDriver) now() time.Time      { return l.loop.Now() }
func (l *loopDriver) wake()               { l.loop.Post(l.handleCloseRequests) }
func (l *loopDriver) wakeLater()          { l.wake() }
func (l *loopDriver) stop()               { l.reportEnd() }
