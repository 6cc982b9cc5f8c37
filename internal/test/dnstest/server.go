// Package dnstest provides DNS for tests: a [Server] that is queried over the network, and a [Table] that
// stands in for a resolver.
package dnstest

import (
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// Server is a name server with the zone that the test writes.
type Server struct {
	// Addr is the server's UDP and TCP address.
	Addr string

	mu    sync.Mutex
	zone  []dns.RR
	rcode int // if not 0, the response code for every query

	failures map[uint16]time.Duration // the types of queries that fail, and after what time
}

// NewServer starts a Server that stops when the test ends.
func NewServer(t testing.TB) *Server {
	t.Helper()
	ln := testenv.Listen(t) // on a port that is free for UDP too
	n := &Server{Addr: ln.Addr().String()}
	conn, err := net.ListenPacket("udp", n.Addr)
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range []*dns.Server{{PacketConn: conn}, {Listener: ln}} {
		s.Handler = dns.HandlerFunc(n.answerQuery)
		started, ended := make(chan struct{}), make(chan struct{})
		s.NotifyStartedFunc = func() { close(started) }
		go func() {
			defer close(ended)
			if err := s.ActivateAndServe(); err != nil {
				t.Errorf("name server: %v", err)
			}
		}()
		<-started
		t.Cleanup(func() {
			if err := s.Shutdown(); err != nil {
				t.Errorf("name server: %v", err)
			}
			<-ended
		})
	}
	return n
}

// SetZone replaces the zone with the given records.
func (s *Server) SetZone(t testing.TB, records ...string) {
	t.Helper()
	var zone []dns.RR
	for _, r := range records {
		rr, err := dns.NewRR(r)
		if err != nil {
			t.Fatal(err)
		}
		zone = append(zone, rr)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.zone = zone
}

// FailAll has every question answered with SERVFAIL from now on.
func (s *Server) FailAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rcode = dns.RcodeServerFailure
}

// Fail has the queries for one type of record, such as "AAAA", answered with SERVFAIL after a delay.
func (s *Server) Fail(recordType string, delay time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failures = map[uint16]time.Duration{dns.StringToType[recordType]: delay}
}

// Recover undoes Fail and FailAll.
func (s *Server) Recover() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rcode, s.failures = 0, nil
}

func (s *Server) answerQuery(w dns.ResponseWriter, q *dns.Msg) {
	m, delay := s.replyTo(q)
	time.Sleep(delay)
	if w.LocalAddr().Network() == "udp" {
		m.Truncate(dns.MinMsgSize)
	}
	_ = w.WriteMsg(m) // the client may have given up
}

func (s *Server) replyTo(q *dns.Msg) (m *dns.Msg, delay time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if delay, fails := s.failures[q.Question[0].Qtype]; fails {
		return new(dns.Msg).SetRcode(q, dns.RcodeServerFailure), delay
	}
	m = new(dns.Msg).SetReply(q)
	m.Rcode, m.Authoritative = s.rcode, true
	known := false
	for _, rr := range s.zone {
		if s.rcode == 0 && strings.EqualFold(rr.Header().Name, q.Question[0].Name) {
			known = true
			if rr.Header().Rrtype == q.Question[0].Qtype {
				m.Answer = append(m.Answer, rr)
			}
		}
	}
	if !known && s.rcode == 0 {
		m.Rcode = dns.RcodeNameError
	}
	return m, 0
}
