package park

import (
	"bufio"
	"crypto/tls"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/tlstest"
)

// overTLS tells whether the clients of a test are to come over TLS: what holds for plain
// connections must hold there, too.
func overTLS(t testing.TB) bool { return strings.HasPrefix(t.Name(), "TestOverTLS/") }

func TestOverTLS(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(*testing.T){
		"held and idle": TestHeldAndIdle,
		"park too late": TestParkTooLate,
		"pipelined":     TestPipelined,
		"held long":     TestHeldLong,
		"hung up":       TestHungUp,
		"finish":        TestFinish,
		"close expired": TestCloseExpired,
		"evict":         TestEvict,
		"close":         TestClose,

		"part of a record": testPartOfARecord,
	} {
		t.Run(name, test)
	}
}

func certificate(t testing.TB) *tls.Config {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(tlstest.New(t).Pair(t, t.TempDir(), time.Now().Add(time.Hour)))
	if err != nil {
		t.Fatal(err)
	}
	return &tls.Config{Certificates: []tls.Certificate{pair}, DynamicRecordSizingDisabled: true}
}

// gate keeps what is written to it while it is shut.
type gate struct {
	net.Conn
	shut bool
	kept []byte
}

func (g *gate) Write(p []byte) (int, error) {
	if g.shut {
		g.kept = append(g.kept, p...)
		return len(p), nil
	}
	return g.Conn.Write(p)
}

// A partial TLS record holds no goroutine, and does not reset the idle timeout.
func testPartOfARecord(t *testing.T) {
	t.Parallel()
	s := startSite(t, time.Hour)
	under, err := net.Dial("tcp4", s.under)
	if err != nil {
		t.Fatal(err)
	}
	defer under.Close()
	under.SetDeadline(time.Now().Add(patience))
	g := &gate{Conn: under}
	client := tls.Client(g, &tls.Config{InsecureSkipVerify: true})
	send := func(piece []byte) {
		before := s.letGo.Load()
		if _, err := under.Write(piece); err != nil {
			t.Fatal(err)
		}
		s.await("it waits for the rest", func(n Stats) bool { return s.letGo.Load() > before })
	}
	since := func(change time.Duration) time.Time {
		s.pool.mu.Lock()
		defer s.pool.mu.Unlock()
		c := s.pool.idle.first
		c.idleSince = c.idleSince.Add(change)
		return c.idleSince
	}
	if err := client.Handshake(); err != nil {
		t.Fatal(err)
	}
	r := bufio.NewReader(client)
	for _, ends := range []bool{false, true} {
		s.await("idle", func(n Stats) bool { return n == Stats{Idle: 1} })
		g.shut, g.kept = true, nil
		if _, err := io.WriteString(client, "GET /1 HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		g.shut = false
		began := since(0)
		send(g.kept[:3])
		send(g.kept[3:20])
		s.await("idle", func(n Stats) bool { return n == Stats{Idle: 1} })
		if !since(0).Equal(began) {
			t.Error("it counts as idle since the last piece came")
		}
		if ends {
			since(-2 * time.Hour)
			send(g.kept[20:30])
			s.await("closed", func(n Stats) bool { return n == Stats{} })
			return
		}
		if _, err := under.Write(g.kept[20:]); err != nil {
			t.Fatal(err)
		}
		(&browser{r: r, t: t}).hear("/1")
	}
}
