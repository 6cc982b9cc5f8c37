// Package netpoll waits for connections of the net package without a goroutine for each.
// One [Poller] waits for all of them, in one goroutine. A [Conn] is armed for what its user
// waits for, and read and written without blocking. [Poller.Watch] notices clients that hang
// up while a goroutine is busy with their request.
//
// TLS connections from [NewTLSListener] can wait in the same way once their handshake is complete. Reads
// and writes then carry plaintext (see [TLS]).
//
// The package works on Linux only. Elsewhere [Poller.Conn] refuses, so that goroutines wait as usual, and
// Watch notices nothing: a departed client is noticed only when its answer is written.
//
// # What a Poller guarantees
//
//   - Handlers are called one after the other, in the goroutine of [Poller.Run], and must not
//     wait. There are three exceptions, in which a [Handler] is called in a short goroutine of
//     its own: this side has closed the connection that is armed, Run has ended, or TLS has
//     taken bytes off the socket that have not been read.
//   - Arming is for one call. By then the Conn is disarmed, so Ready may arm it again. No
//     lock of this package is held.
//   - Arming an armed Conn replaces the events and the Handler. Until Arm or Disarm returns,
//     the former Handler may be called; afterwards only a call that had begun may go on.
//   - Conditions that already hold at Arm are reported: unread bytes, room to write, a
//     hang-up. So nothing is missed between a TryRead that finds nothing, and Arm.
//   - Ready may be called spuriously (another goroutine has read the bytes, say), but never
//     too few times: TryRead and TryWrite report the actual state.
//   - More events can be reported than were armed: Hangup always, and Readable with it.
//   - To close a connection, Disarm it first: closing an armed one on this side calls nobody
//     and leaves a slot of 8 bytes taken. Disarm afterwards is as good, and may be called at
//     any time, by any goroutine.
//   - A half-close by the client counts as a hang-up, since whether the client
//     still listens cannot be known. It is reported again after each Arm.
//   - When Run ends, every armed Conn is told Hangup and Ended before Run returns, and a Conn
//     armed later is told at once. Before Run, [Poller.Conn] returns false, and calls to Watch
//     take effect once Run starts.
//   - TryRead and TryWrite never wait: neither for the network, nor for a reader or a
//     writer in another goroutine, and they heed no deadlines. Like Arm and Disarm they
//     allocate nothing, except inside package tls. Over TLS only one goroutine may read at a
//     time, and one write. Calls from several goroutines are safe, but who gets which bytes,
//     and in which order they leave, is the caller's affair.
//
// # Goroutines and locks
//
// [New] starts no goroutine, and [Poller.Run] occupies one. A Poller's lock is a leaf and no handler runs
// under it, so callers may hold any lock when they call its methods.
package netpoll

import (
	"crypto/tls"
	"net"
)

// Events is what a connection waits for, and what has happened to it.
type Events uint8

const (
	// Readable: bytes, or the end of the stream, can be read.
	Readable Events = 1 << iota
	// Writable: there is room for bytes to be written.
	Writable
	// Hangup: the other side has closed its sending half or everything, or the
	// connection is broken. Reported whatever is armed; arm it alone to wait for
	// nothing else.
	Hangup
	// Ended goes with Hangup when Run has ended and nothing is known about the
	// connection. It cannot be armed.
	Ended
)

// Handler is told what has happened to a connection that was armed. Ready must not block, since that would
// stall all of the poller's connections.
type Handler interface{ Ready(e Events) }

// ErrAgain is the error of TryRead when nothing is there, and of TryWrite when there
// is no room for the rest.
var ErrAgain error = againError{}

// againError is an error after which package tls can go on.
type againError struct{}

func (againError) Error() string   { return "netpoll: not now" }
func (againError) Timeout() bool   { return true }
func (againError) Temporary() bool { return true }

// NewTLSListener is like [tls.NewListener], but its connections can wait in a Poller if ln accepts TCP or
// Unix sockets. config should disable dynamic record sizing, so that data written together is sent
// together.
func NewTLSListener(ln net.Listener, config *tls.Config) net.Listener {
	return &tlsListener{ln, config}
}

type tlsListener struct {
	net.Listener
	config *tls.Config
}

// Accept waits for a connection, not for its handshake.
func (l *tlsListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return Server(conn, l.config), nil
}
