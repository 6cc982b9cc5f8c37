package demo

import (
	"context"
	"errors"
	"net"
	"sync"

	"github.com/halleycomet/halley/internal/net/testhook"
)

var errCut = errors.New("this comet was stopped")

// cutter tracks every connection of one comet, those that it accepted, those that it
// dialled and those to the store, so that the comet can be stopped as a killed process
// stops: all of them reset in one moment, and none opened any more.
type cutter struct {
	mu       sync.Mutex
	conns    map[resetter]struct{} // guarded by mu; nil once cut
	listener net.Listener          // guarded by mu
}

type resetter interface {
	net.Conn
	reset()
}

func newCutter() *cutter { return &cutter{conns: make(map[resetter]struct{})} }

// resetAll ends the comet's connections. It first blocks all writes, so that no goodbye gets out, then calls
// end, closes the listener and resets every connection. Connections dialled later are reset too.
func (c *cutter) resetAll(end func()) {
	c.mu.Lock()
	conns, listener := c.conns, c.listener
	c.conns = nil
	c.mu.Unlock()
	end()
	// Close the listener first, as the kernel does for a process that dies: a peer that finds its
	// connection reset must find the next one refused.
	if listener != nil {
		listener.Close()
	}
	for conn := range conns {
		conn.reset()
	}
}

func (c *cutter) isCut() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.conns == nil
}

// dial is a dialer of TCP connections that the cutter can reset.
func (c *cutter) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := testhook.Dial(ctx, &net.Dialer{}, network, addr)
	if err != nil {
		return nil, err
	}
	return c.trackTCP(conn)
}

func (c *cutter) trackTCP(conn net.Conn) (net.Conn, error) {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return c.trackPipe(conn) // The network is simulated.
	}
	return c.add(&cutConn{TCPConn: tcp, cutter: c})
}

func (c *cutter) trackPipe(conn net.Conn) (net.Conn, error) {
	return c.add(&cutPipe{Conn: conn, cutter: c})
}

func (c *cutter) add(tracked resetter) (net.Conn, error) {
	c.mu.Lock()
	alive := c.conns != nil
	if alive {
		c.conns[tracked] = struct{}{}
	}
	c.mu.Unlock()
	if !alive {
		tracked.reset()
		return nil, errCut
	}
	return tracked, nil
}

func (c *cutter) remove(tracked resetter) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.conns, tracked)
}

// wrapListener wraps l so that the cutter can reset the connections it accepts.
func (c *cutter) wrapListener(l net.Listener) net.Listener {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.listener = l
	return cutListener{l, c}
}

type cutListener struct {
	net.Listener
	cutter *cutter
}

func (l cutListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if tracked, err := l.cutter.trackTCP(conn); err == nil {
			return tracked, nil
		}
	}
}

// cutConn is a TCP connection that removes itself from its cutter when it is closed.
type cutConn struct {
	*net.TCPConn
	cutter *cutter
}

func (c *cutConn) Write(p []byte) (int, error) {
	if c.cutter.isCut() {
		return 0, errCut
	}
	return c.TCPConn.Write(p)
}

func (c *cutConn) Close() error {
	c.cutter.remove(c)
	return c.TCPConn.Close()
}

// reset closes the connection with a RST in the place of a FIN, as the kernel
// does for a process that died with data unread.
func (c *cutConn) reset() {
	c.SetLinger(0)
	c.TCPConn.Close()
}

// cutPipe is the same for a connection within the process.
type cutPipe struct {
	net.Conn
	cutter *cutter
}

func (c *cutPipe) Write(p []byte) (int, error) {
	if c.cutter.isCut() {
		return 0, errCut
	}
	return c.Conn.Write(p)
}

func (c *cutPipe) Close() error {
	c.cutter.remove(c)
	return c.Conn.Close()
}

func (c *cutPipe) reset() { c.Conn.Close() }
