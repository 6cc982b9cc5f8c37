package balancer

import (
	"net"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/headers"
	"github.com/halleycomet/halley/balancer/internal/upstream"
)

// connAuth is the state of a client connection that has sent NTLM or Negotiate credentials. From then on, all of its
// requests go through the handler, and use a server connection that no other client gets.
type connAuth struct {
	binding upstream.Binding
	// server got the latest request. A login takes several requests, and no cookie may hold them together yet. The field
	// belongs to the request in progress.
	server *fleet.Comet
}

// applyConnAuth gives a request the server connection that is reserved for its client connection, if it needs one.
func (b *Balancer) applyConnAuth(rq *request) {
	rq.auth = b.clients.authOf(rq.ctx.Conn(), headers.AuthenticatesConnection(&rq.ctx.Request.Header))
	if rq.auth == nil {
		return
	}
	rq.out.Binding = &rq.auth.binding
	if rq.auth.server != nil {
		rq.ConnServer = rq.auth.server.Current()
	}
}

// authOf returns the connAuth of a connection. If there is none, it creates one or returns nil.
func (s *connSet) authOf(conn net.Conn, create bool) *connAuth {
	if c := clientConnOf(conn); c != nil && c.slot != nil {
		return c.slot.authOf(create)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	auth, isOpen := s.set[conn]
	if auth != nil || !create {
		return auth
	}
	auth = new(connAuth)
	if isOpen {
		s.set[conn] = auth
	} else {
		auth.close()
	}
	return auth
}

// authOf is like [connSet.authOf]. The slot keeps the state because it follows its connection to the fast path and back.
func (s *connSlot) authOf(create bool) *connAuth {
	if auth := s.auth.Load(); auth != nil || !create {
		return auth
	}
	auth := new(connAuth)
	s.auth.Store(auth)
	if s.refs.Load() == 0 { // the connection was closed meanwhile
		auth.close()
	}
	return auth
}

func (s *connSlot) hasAuth() bool { return s != nil && s.auth.Load() != nil }

// close is called when the client connection has ended. The receiver may be nil.
func (a *connAuth) close() {
	if a != nil {
		a.binding.Close()
	}
}
