// Package accept keeps a server alive while it is temporarily out of file descriptors or system memory for
// new connections. fasthttp treats the first such listener error as fatal, so a surge of clients would stop
// the server and drop all existing connections.
package accept

import (
	"errors"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"
)

const (
	// minPause and maxPause bound the pause before a retry, which doubles with each consecutive failure.
	// Meanwhile, new connections wait in the kernel's backlog.
	minPause = 5 * time.Millisecond
	maxPause = 200 * time.Millisecond
)

// Listener is a listener whose Accept returns only permanent errors.
type Listener struct {
	net.Listener
	// Fixed after construction.
	onFailure func(error)
	closed    chan struct{}
	close     func() error
}

// WithRetry wraps ln in a Listener. failed is called for each lack of room, before the pause. It
// should free resources or log a rate-limited warning.
func WithRetry(ln net.Listener, failed func(error)) *Listener {
	l := &Listener{Listener: ln, onFailure: failed, closed: make(chan struct{})}
	l.close = sync.OnceValue(func() error {
		close(l.closed)
		return ln.Close()
	})
	return l
}

// Accept waits for a connection.
func (l *Listener) Accept() (net.Conn, error) {
	for pause := minPause; ; pause = min(2*pause, maxPause) {
		conn, err := l.Listener.Accept()
		switch {
		case err == nil:
			return conn, nil
		case isAmong(err, lackErrors):
			l.onFailure(err)
		case !isAmong(err, networkErrors):
			return nil, err
		}
		timer := time.NewTimer(pause)
		select {
		case <-timer.C:
		case <-l.closed:
			timer.Stop()
			return nil, net.ErrClosed
		}
	}
}

// Close closes the listener, and ends a pause.
func (l *Listener) Close() error { return l.close() }

// lackErrors show that there is no room for a connection, or that Accept was disturbed.
var lackErrors = []error{syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM, syscall.ECONNABORTED, syscall.EINTR}

func isAmong(err error, all []error) bool {
	return slices.ContainsFunc(all, func(one error) bool { return errors.Is(err, one) })
}
