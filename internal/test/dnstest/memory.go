package dnstest

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/miekg/dns"
)

// InMemory returns a Server without sockets, and Go's own resolver, all of whose queries go to it. Both work in virtual time.
func InMemory(t testing.TB, records ...string) (*Server, *net.Resolver) {
	t.Helper()
	s := new(Server)
	s.SetZone(t, records...)
	return s, &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go s.serve(&dns.Conn{Conn: server})
		return client, nil
	}}
}

// serve answers the queries on a connection until the client closes it.
func (s *Server) serve(conn *dns.Conn) {
	defer conn.Close()
	for {
		q, err := conn.ReadMsg()
		if err != nil {
			return
		}
		reply, delay := s.replyTo(q)
		time.Sleep(delay)
		_ = conn.WriteMsg(reply) // The client may have given up.
	}
}
