package natslog

import (
	"crypto/tls"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func config(t *testing.T, secrets string) *tls.Config {
	t.Helper()
	cfg, err := TLSConfig(strings.Fields(secrets))
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

// shake reports which sides complete a handshake.
func shake(t *testing.T, client, server *tls.Config) (clientAccepts, serverAccepts bool) {
	t.Helper()
	l := testenv.Listen(t)
	accepted := make(chan bool)
	go func() {
		conn, err := l.Accept()
		if err == nil {
			err = tls.Server(conn, server).Handshake()
			conn.Close()
		}
		accepted <- err == nil
	}()
	conn, err := tls.Dial("tcp", l.Addr().String(), client)
	if err == nil {
		defer conn.Close()
	}
	return err == nil, <-accepted
}

func TestOneCommonSecretIsNeeded(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		a, b string
		want bool
	}{{"old", "old", true}, {"old", "new old", true}, {"new", "new old", true}, {"new", "old", false}} {
		for _, pair := range [][2]string{{c.a, c.b}, {c.b, c.a}} {
			if client, server := shake(t, config(t, pair[0]), config(t, pair[1])); client != c.want || server != c.want {
				t.Errorf("%q: the client accepts %v, the server %v", pair, client, server)
			}
		}
	}
}

// The first message can be overheard, so it must not be what lets somebody in.
func TestCertificatesDecide(t *testing.T) {
	t.Parallel()
	member := config(t, "secret")
	stranger := config(t, "other")
	stranger.NextProtos, stranger.VerifyConnection, stranger.GetConfigForClient = member.NextProtos, nil, nil
	if _, accepts := shake(t, stranger, member); accepts {
		t.Error("the server accepts a certificate of another secret")
	}
	if accepts, _ := shake(t, member, stranger); accepts {
		t.Error("the client accepts a certificate of another secret")
	}
}

func TestStrangersSeeNoCertificate(t *testing.T) {
	t.Parallel()
	shake(t, &tls.Config{InsecureSkipVerify: true, VerifyConnection: func(tls.ConnectionState) error {
		t.Error("the server has shown its certificate")
		return nil
	}}, config(t, "secret"))
}

func TestDialNamesWhatIsNoNATS(t *testing.T) {
	t.Parallel()
	for greeting, want := range map[string]string{"SSH-2.0\r\n": "no NATS server", strings.Repeat("x", 2*maxGreeting): "no greeting"} {
		l := testenv.Listen(t)
		go func() {
			if conn, err := l.Accept(); err == nil {
				defer conn.Close()
				fmt.Fprint(conn, greeting)
			}
		}()
		if _, err := (Dialer{Context: t.Context()}).Dial("tcp", l.Addr().String()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

func FuzzGreeting(f *testing.F) {
	f.Add(`INFO {"server_name":"halley-store-a"}` + "\r\n")
	f.Add("INFO null\r\nPING\r\n")
	f.Fuzz(func(t *testing.T, greeting string) {
		client, server := net.Pipe()
		defer client.Close()
		go func() { fmt.Fprint(server, greeting); server.Close() }()
		if conn, err := (Dialer{}).secureAfterGreeting(client); (conn == nil) == (err == nil) {
			t.Fatalf("%v, %v", conn, err)
		}
	})
}
