package balancer

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"github.com/halleycomet/halley/balancer/internal/chunk"
	"github.com/halleycomet/halley/balancer/internal/proxyheader"
	"github.com/halleycomet/halley/balancer/settings"
	"github.com/halleycomet/halley/internal/web/clientip"
)

// What became of the PROXY headers of connections: the label of their metric.
const (
	proxyOK        Reason = "ok"        // it names the client
	proxyLocal     Reason = "local"     // the proxy speaks for itself, or names no address of TCP
	proxyNone      Reason = "none"      // no header, and none required
	proxyMissing   Reason = "missing"   // a required header is missing
	proxyMalformed Reason = "malformed" // it is wrong, or longer than proxyheader.MaxLen
	proxyUntrusted Reason = "untrusted" // the peer is not a trusted proxy
	proxyTimeout   Reason = "timeout"   // it did not come in time
	proxyClosed    Reason = "closed"    // the connection ended before the header did
)

// readProxyHeader reads a connection's PROXY header, if one is expected, and records the client's
// address.
func (b *Balancer) readProxyHeader(c *clientConn, mode settings.ProxyProtocol) error {
	conf := b.snapshot()
	result := func(why Reason, err error) error {
		b.acceptMetrics.proxied.WithLabelValues(string(why)).Inc()
		if err != nil {
			return fmt.Errorf("PROXY header: %w", err)
		}
		return nil
	}
	if peer, ok := c.tcpConn.RemoteAddr().(*net.TCPAddr); !ok || !conf.proxies.IsTrusted(clientip.Normalize(peer.AddrPort().Addr())) {
		if mode == settings.ProxyProtocolRequired {
			return result(proxyUntrusted, fmt.Errorf("%v is not a trusted proxy", c.tcpConn.RemoteAddr()))
		}
		return nil
	}
	c.tcpConn.SetReadDeadline(time.Now().Add(conf.Limits.ReadTimeout))
	defer c.tcpConn.SetReadDeadline(time.Time{})
	buf := chunk.Get()
	defer buf.Free()
	n, status, err := proxyheader.Peek(c, buf.Buf[:proxyheader.MaxLen])
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return result(proxyTimeout, err)
	case err != nil:
		return result(proxyClosed, err)
	case status == proxyheader.Malformed:
		return result(proxyMalformed, errors.New("malformed"))
	case status == proxyheader.Absent && mode == settings.ProxyProtocolRequired:
		return result(proxyMissing, errors.New("missing"))
	case status == proxyheader.Absent:
		return result(proxyNone, nil)
	}
	header := buf.Buf[:n]
	if _, err := io.ReadFull(c.tcpConn, header); err != nil {
		return result(proxyClosed, err)
	}
	client, err := proxyheader.Parse(header)
	switch {
	case err != nil:
		return result(proxyMalformed, err)
	case !client.IsValid():
		return result(proxyLocal, nil)
	}
	if !conf.proxies.IsTrusted(client.Addr()) && !c.slot.setAddress(conf.addressKey(client.Addr()), conf.MaxConnsPerIP) {
		b.connLimiter.closed.WithLabelValues(string(closedMaxConnsPerIP)).Inc()
		return fmt.Errorf("%v has too many connections", client.Addr())
	}
	c.proxiedAddr = net.TCPAddrFromAddrPort(client)
	return result(proxyOK, nil)
}
