package balancer

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/halleycomet/halley/balancer/internal/chunk"
	"github.com/halleycomet/halley/balancer/internal/eventloop"
	"github.com/halleycomet/halley/balancer/internal/headers"
	"github.com/halleycomet/halley/internal/net/panicguard"
)

// clientTLS is a client's TLS state. It moves with the connection between the frontend and the event loops.
type clientTLS struct {
	*eventloop.TLS
	panics  *panicReporter
	subject string // of the client's certificate, formatted for a header; empty without one
	version uint16 // as package tls numbers them
}

// tlsConn is a client's TLS connection while the frontend has it. The balancer's state for it is in raw.
type tlsConn struct {
	*clientTLS
	raw *clientConn
}

// guardParser runs a part of package tls that reads what the client sends. A panic in it becomes the connection's error.
func (c *clientTLS) guardParser(read func() error) (err error) {
	defer func() { c.panics.reportIfPanic(err) }()
	defer panicguard.Recover(&err)
	return read()
}

// Read is clientConn.Read for the plaintext.
func (c *tlsConn) Read(p []byte) (int, error) {
	if n, ok, err := c.raw.handoff.readBuffered(c.raw, p); ok {
		return n, err
	}
	n := 0
	err := c.guardParser(func() (err error) { n, err = c.TLS.Read(p); return err })
	c.raw.halfCloseAtShutdown(err, c)
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		c.raw.sawEOF.Store(true)
	case n > 0 && !c.raw.sentData.Load():
		c.raw.sentData.Store(true)
	}
	return n, err
}

func (c *tlsConn) Write(p []byte) (int, error) { return c.raw.writePlaintext(c.TLS, p) }

// ReadFrom writes each read at once, so that a streamed answer does not wait until a buffer is full.
func (c *tlsConn) ReadFrom(src io.Reader) (written int64, err error) {
	buf := chunk.Get()
	defer buf.Free()
	for {
		n, rerr := src.Read(buf.Buf[:])
		if n > 0 {
			n, err = c.Write(buf.Buf[:n])
			written += int64(n)
		}
		switch {
		case err != nil:
			return written, err
		case errors.Is(rerr, io.EOF):
			return written, nil
		case rerr != nil:
			return written, rerr
		}
	}
}

// Close ends the connection, unless it goes back to its event loop.
func (c *tlsConn) Close() error {
	if c.raw.returningToLoop.Swap(false) {
		return c.raw.returnToLoop()
	}
	return c.TLS.Close()
}

// CloseWrite sends close_notify and half-closes the TCP connection.
func (c *tlsConn) CloseWrite() error {
	return errors.Join(c.TLS.CloseWrite(), c.raw.CloseWrite())
}

// Abort resets the connection without close_notify, which could block.
func (c *tlsConn) Abort() {
	_ = c.raw.SetLinger(0) // on failure, the kernel closes in the usual way
	c.raw.Close()
}

// Results of TLS handshakes, as metric labels.
const (
	tlsOK             Reason = "ok"
	tlsTimeout        Reason = "timeout"         // the handshake did not finish in time
	tlsClosed         Reason = "closed"          // the client hung up
	tlsNotTLS         Reason = "not_tls"         // another protocol, usually plain HTTP
	tlsAlert          Reason = "alert"           // the client sent an alert, usually about our certificate
	tlsNoCertificate  Reason = "no_certificate"  // a required client certificate is missing
	tlsBadCertificate Reason = "bad_certificate" // its certificate is not trusted
	tlsUnsupported    Reason = "unsupported"     // there is no version, suite or protocol in common
	tlsCrowded        Reason = "crowded"         // it was the oldest of too many concurrent handshakes
	tlsFailed         Reason = "failed"          // otherwise
)

// tlsHandshakeResult classifies the error of a handshake.
func tlsHandshakeResult(err error) Reason {
	var timeout net.Error
	var record tls.RecordHeaderError
	var said *net.OpError
	var untrusted *tls.CertificateVerificationError
	switch {
	case err == nil:
		return tlsOK
	case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, context.DeadlineExceeded),
		errors.As(err, &timeout) && timeout.Timeout():
		return tlsTimeout
	case errors.As(err, &record):
		return tlsNotTLS
	case errors.As(err, &untrusted):
		return tlsBadCertificate
	case errors.As(err, &said) && said.Op == "remote error":
		return tlsAlert
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, net.ErrClosed),
		errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		return tlsClosed
	}
	// crypto/tls has no types for these; a test notices if their text changes.
	switch text := err.Error(); {
	case strings.Contains(text, "bad record MAC"): // OpenSSL's clients send such an alert of TLS 1.3 in clear
		return tlsAlert
	case strings.Contains(text, "client didn't provide a certificate"):
		return tlsNoCertificate
	case strings.Contains(text, "unsupported"), strings.Contains(text, "no cipher suite"), strings.Contains(text, "no mutually"):
		return tlsUnsupported
	}
	return tlsFailed
}

// handshakeTLS runs the TLS handshake with a client.
func (b *Balancer) handshakeTLS(c *clientConn, cfg *tls.Config) (net.Conn, error) {
	c.SetDeadline(time.Now().Add(b.conf().TLS.HandshakeTimeout))
	conn := &tlsConn{clientTLS: &clientTLS{TLS: eventloop.Server(c, cfg), panics: b.panics}, raw: c}
	c.tls = conn
	err := conn.guardParser(conn.Handshake)
	b.acceptMetrics.handshakes.WithLabelValues(string(tlsHandshakeResult(err))).Inc()
	if err != nil {
		var record tls.RecordHeaderError
		if errors.As(err, &record) && looksLikeHTTP(record.RecordHeader[:]) {
			_, _ = io.WriteString(c, useHTTPSAnswer) // fails only if the client has gone
			setUnreadInput(c, true)
		}
		return nil, err
	}
	state := conn.ConnectionState()
	conn.version = state.Version
	if len(state.PeerCertificates) > 0 {
		conn.subject = headers.FormatSubject(state.PeerCertificates[0].RawSubject)
	}
	c.SetDeadline(time.Time{})
	c.readyDuringShutdown.Store(b.isStopping())
	c.sentData.Store(false) // the handshake does not count as a request
	return conn, nil
}

// protocol is an application protocol that clients can choose by ALPN.
type protocol struct {
	name  string
	drive func(*acceptor, net.Conn) // takes over a connection, and returns without waiting for its end
}

// protocols are listed in order of preference. The last one also serves clients without ALPN or TLS.
type protocols []protocol

// clientProtocols returns the protocols that the balancer speaks. A client that offers only others
// fails the handshake.
func clientProtocols() protocols { return protocols{{"http/1.1", (*acceptor).serveHTTP1}} }

func (ps protocols) names() (names []string) {
	for _, p := range ps {
		names = append(names, p.name)
	}
	return names
}

// forConn chooses the protocol that drives conn, whose handshake must be complete.
func (ps protocols) forConn(conn net.Conn) protocol {
	if c, ok := conn.(*tlsConn); ok {
		negotiated := c.ConnectionState().NegotiatedProtocol
		for _, p := range ps {
			if p.name == negotiated {
				return p
			}
		}
	}
	return ps[len(ps)-1]
}

// useHTTPSAnswer answers plain HTTP on a TLS listener.
const useHTTPSAnswer = "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain;charset=UTF-8\r\nConnection: close\r\nContent-Length: 27\r\n\r\nthis address speaks https.\n"

func looksLikeHTTP(begin []byte) bool {
	for _, method := range []string{"GET /", "POST ", "HEAD ", "OPTIO", "PUT /", "DELET"} {
		if strings.HasPrefix(string(begin), method) {
			return true
		}
	}
	return false
}
