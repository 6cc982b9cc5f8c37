package upstream

import (
	"net"
	"net/netip"

	"github.com/halleycomet/halley/internal/web/clientip"
	"github.com/pires/go-proxyproto"
)

// ProxyVersion is the version of the PROXY protocol used on connections to comets.
type ProxyVersion string

const (
	// ProxyOff sends no header.
	ProxyOff ProxyVersion = "off"
	// ProxyV1 is the line of text.
	ProxyV1 ProxyVersion = "v1"
	// ProxyV2 is the binary header.
	ProxyV2 ProxyVersion = "v2"
)

// Origin identifies the client for which a comet connection is opened: its address, and the local address
// it connected to. The zero Origin is the balancer itself.
type Origin struct{ Client, At netip.AddrPort }

// OriginOf returns the origin of a request, or the zero Origin for ProxyOff. If the client's address came
// from a proxy's HTTP header, its port is unknown and set to 0.
func OriginOf(version ProxyVersion, client netip.Addr, peer, at net.Addr) Origin {
	if version == ProxyOff {
		return Origin{}
	}
	o := Origin{Client: netip.AddrPortFrom(client, 0)}
	if p := normalizedAddrPort(peer); p.Addr() == client {
		o.Client = p
	}
	o.At = normalizedAddrPort(at)
	return o
}

// normalizedAddrPort returns a TCP address with IPv4 unmapped, or the zero value for any other kind of address.
func normalizedAddrPort(a net.Addr) netip.AddrPort {
	tcp, ok := a.(*net.TCPAddr)
	if !ok {
		return netip.AddrPort{}
	}
	at := tcp.AddrPort()
	return netip.AddrPortFrom(clientip.Normalize(at.Addr()), at.Port())
}

// Header returns the PROXY header for o. If the two addresses differ in family, the IPv4 one is written
// as IPv6.
func (o Origin) Header(version ProxyVersion) ([]byte, error) {
	h := &proxyproto.Header{Version: 2, Command: proxyproto.LOCAL, TransportProtocol: proxyproto.UNSPEC}
	if version == ProxyV1 {
		h.Version = 1
	}
	if o.Client.IsValid() && o.At.IsValid() {
		h.Command, h.TransportProtocol = proxyproto.PROXY, proxyproto.TCPv4
		if o.Client.Addr().Is6() || o.At.Addr().Is6() {
			h.TransportProtocol = proxyproto.TCPv6
		}
		h.SourceAddr, h.DestinationAddr = net.TCPAddrFromAddrPort(o.Client), net.TCPAddrFromAddrPort(o.At)
	}
	return h.Format()
}

// writeProxyHeader writes the PROXY header and returns its length.
func writeProxyHeader(conn net.Conn, version ProxyVersion, from Origin) (uint64, error) {
	header, err := from.Header(version)
	if err != nil {
		return 0, err
	}
	n, err := conn.Write(header) // always fits in a new connection's send buffer
	return uint64(n), err
}
