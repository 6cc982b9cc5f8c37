package comet

import (
	"net"
	"net/netip"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/internal/web/clientip"
)

// ClientAddr returns the client's own IP address at the time of its handshake. Behind [Config.TrustedProxies] it is the
// last address in X-Forwarded-For that is not theirs, or else the first one there. Whoever connects from those networks
// can claim any address. It is the zero value for a local session. For a message, ask [Message.From].
func (h *Session) ClientAddr() netip.Addr {
	if f, ok := h.remote.(*forwardedAddr); ok {
		return f.client
	}
	return ipOf(h.remote)
}

// forwardedAddr is the address of a proxy, with that of the client for which it speaks. Sessions without a proxy do
// not pay for the second one.
type forwardedAddr struct {
	net.Addr
	client netip.Addr
}

// forwardedOf returns nil unless a trusted proxy has named another client.
func (s *Server) forwardedOf(ctx *fasthttp.RequestCtx) *forwardedAddr {
	chain := ctx.Request.Header.PeekAll(fasthttp.HeaderXForwardedFor)
	if len(chain) == 0 {
		return nil
	}
	peer := ipOf(ctx.RemoteAddr())
	if client := s.proxies.ClientAddr(peer, chain); client != peer {
		return &forwardedAddr{ctx.RemoteAddr(), client}
	}
	return nil
}

// ipOf returns the zero value for an address without an IP address.
func ipOf(addr net.Addr) netip.Addr {
	if addr == nil {
		return netip.Addr{}
	}
	parsed, _ := netip.ParseAddrPort(addr.String())
	return clientip.Normalize(parsed.Addr())
}
