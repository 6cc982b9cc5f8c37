package handover

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"syscall"
	"time"
)

// ErrNotReadyInTime is returned by [Predecessor.Ready] if the old process has given up waiting and keeps running.
// The new process must exit.
var ErrNotReadyInTime = errors.New("handover: this process was not ready in time, so the old one keeps running")

// Predecessor is the process that gives its sockets away. Its methods are for one
// goroutine at a time.
type Predecessor struct {
	line    lineConn
	sockets []socketLine // describes line.files, in the same order
	gossip  string
	tickets [][]byte
}

// Request requests the sockets of the process that offers them at path. It returns nil, nil if there is no such
// process.
func Request(path string) (p *Predecessor, err error) {
	// A process that hangs up has either died or refused us. Asking again tells which.
	for range requestAttempts {
		p, err = requestOnce(path)
		if !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, syscall.EPIPE) {
			break
		}
	}
	return p, err
}

// requestAttempts allows for a dying process that closes the connection before it closes its listening socket.
const requestAttempts = 3

func requestOnce(path string) (*Predecessor, error) {
	conn, err := net.DialTimeout("unix", path, stepTimeout)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("handover: %w", err)
	}
	p := &Predecessor{line: lineConn{conn: conn.(*net.UnixConn)}}
	if err := p.exchangeHellos(); err != nil {
		p.Close()
		return nil, fmt.Errorf("handover: %s: %w", path, err)
	}
	return p, nil
}

func (p *Predecessor) exchangeHellos() error {
	if err := checkPeerUser(p.line.conn); err != nil {
		return err
	}
	if err := p.line.writeHello(hello{Version: version}); err != nil {
		return err
	}
	h, err := p.line.readHello()
	if err != nil {
		return err
	}
	if len(h.Sockets) != len(p.line.files) {
		return fmt.Errorf("received %[2]d of %[1]d announced sockets", len(h.Sockets), len(p.line.files))
	}
	p.sockets, p.gossip, p.tickets = h.Sockets, h.Gossip, h.Tickets
	return nil
}

// Take takes the socket of that name, which must have been bound for the same address;
// nil when there is none.
func (p *Predecessor) Take(name, addr string) (net.Listener, error) {
	for i, s := range p.sockets {
		if s.Name != name || s.Addr != addr || p.line.files[i] == nil {
			continue
		}
		ln, err := net.FileListener(p.line.files[i]) // duplicates the descriptor
		p.line.files[i].Close()
		p.line.files[i] = nil
		if err != nil {
			return nil, fmt.Errorf("handover: %s: %w", name, err)
		}
		return ln, nil
	}
	return nil, nil
}

// Gossip returns the old process's gossip address. It is empty if that process does not gossip, or uses an
// address that no successor would need.
func (p *Predecessor) Gossip() string { return p.gossip }

// TicketKeys are the keys with which the old process encrypts TLS session tickets.
func (p *Predecessor) TicketKeys() [][32]byte {
	var keys [][32]byte
	for _, key := range p.tickets {
		if len(key) == 32 {
			keys = append(keys, [32]byte(key))
		}
	}
	return keys
}

// AskToLeaveGossip has the old process leave the gossip, and waits until it has.
func (p *Predecessor) AskToLeaveGossip() error {
	if err := p.sendAndExpect(lineYield, lineYielded); err != nil {
		return fmt.Errorf("handover: gossip: %w", err)
	}
	return nil
}

// Ready announces that this process now accepts connections, and waits until the old one has stopped
// accepting. It is not an error if the old process has already exited.
func (p *Predecessor) Ready() error {
	err := p.sendAndExpect(lineReady, lineTaken)
	if errors.Is(err, ErrNotReadyInTime) {
		return err
	}
	return nil
}

func (p *Predecessor) sendAndExpect(say, want string) error {
	saying := p.line.writeLine(say) // even if this fails, read what the peer sent before it left
	got, err := p.line.readLine(time.Now().Add(stepTimeout))
	switch {
	case got == lineEnough:
		return ErrNotReadyInTime
	case err != nil:
		return errors.Join(saying, err)
	case got != want:
		return fmt.Errorf("unexpected response to %q: %q", say, got)
	}
	return nil
}

// Close closes the connection. Unless Ready was called, the old process keeps running.
func (p *Predecessor) Close() { p.line.close() }

// Await polls ready and calls Ready once it returns true. It gives up when ctx ends.
func (p *Predecessor) Await(ctx context.Context, ready func() bool) error {
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for !ready() {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
	return p.Ready()
}

// checkReplaceable returns an error if path exists and is not a socket.
func checkReplaceable(path string) error {
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case info.Mode().Type() != fs.ModeSocket:
		return fmt.Errorf("%s exists but is not a socket", path)
	}
	return nil
}
