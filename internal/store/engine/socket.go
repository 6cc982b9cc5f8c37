package engine

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/internal/sleep"
)

// The folder keeps other users away from the socket, whose own mode would follow the umask.
const (
	socketDir  = "halley-socket"
	socketName = "nats"
)

// Dir is the directory of a node that runs in another process.
type Dir string

// InProcessConn connects a client through the node's socket. It needs no secret, but the rights of the directory's owner.
func (d Dir) InProcessConn() (net.Conn, error) {
	return withShortPath(filepath.Join(string(d), socketDir), func(folder string) (net.Conn, error) {
		return net.Dial("unix", filepath.Join(folder, socketName))
	})
}

// serveSocket needs the directory's lock. A node without its socket, as on a file system that has none, serves all the same.
func (e *Engine) serveSocket() (stop func()) {
	folder := filepath.Join(e.cfg.Dir, socketDir)
	listener, err := listenPrivately(folder)
	if err != nil {
		e.cfg.Log.Warn("store has no socket, so commands cannot reach it by its directory while it runs", zap.Error(err))
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for ctx.Err() == nil {
			if command, err := listener.Accept(); err == nil {
				running.Go(func() { e.relay(ctx, command) })
			} else {
				sleep.For(ctx, 100*time.Millisecond)
			}
		}
	})
	return func() {
		cancel()
		listener.Close()
		running.Wait()
		_ = os.RemoveAll(folder) // otherwise the next start does that
	}
}

func listenPrivately(folder string) (*net.UnixListener, error) {
	if err := cmp.Or(os.RemoveAll(folder), os.Mkdir(folder, 0o700)); err != nil {
		return nil, err
	}
	return withShortPath(folder, func(folder string) (*net.UnixListener, error) {
		listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: filepath.Join(folder, socketName), Net: "unix"})
		if err == nil {
			listener.SetUnlinkOnClose(false) // by then, the short path may lead elsewhere
		}
		return listener, err
	})
}

// relay joins a command to the server, until either of them or ctx ends.
func (e *Engine) relay(ctx context.Context, command net.Conn) {
	defer context.AfterFunc(ctx, func() { command.Close() })()
	server, err := e.InProcessConn()
	if err != nil {
		command.Close()
		return
	}
	pass := func(to, from net.Conn) {
		_, _ = io.Copy(to, from) // both sides learn of a failure by the close
		_ = errors.Join(command.Close(), server.Close())
	}
	var passing sync.WaitGroup
	passing.Go(func() { pass(server, command) })
	pass(command, server)
	passing.Wait()
}
