package startup

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/internal/program/cli"
)

// givenSocket is a listener from a supervisor or a predecessor.
type givenSocket struct {
	net.Listener
	addr   net.Addr
	closed bool
}

func (s *givenSocket) Addr() net.Addr { return s.addr }
func (s *givenSocket) Close() error   { s.closed = true; return nil }

func TestAdminSocketNeedsATokenWhateverTheSettingSays(t *testing.T) {
	t.Parallel()
	tcp := func(ip string) net.Addr { return &net.TCPAddr{IP: net.ParseIP(ip), Port: 9090} }
	for _, c := range []struct {
		addr    net.Addr
		token   string
		refused bool
	}{
		{addr: tcp("0.0.0.0"), refused: true},
		{addr: tcp("::"), refused: true},
		{addr: tcp("192.0.2.1"), refused: true},
		{addr: tcp("::"), token: "t"},
		{addr: tcp("127.0.0.2")},
		{addr: tcp("::1")},
		{addr: &net.UnixAddr{Net: "unix", Name: "admin.sock"}},
	} {
		socket := &givenSocket{addr: c.addr}
		s := Settings{Admin: "127.0.0.1:9090", AdminToken: c.token}
		_, err := s.Bind(t.Context(), func(_, _ string) (net.Listener, error) { return socket, nil })
		if (err != nil) != c.refused || socket.closed != c.refused {
			t.Errorf("%s with token %q: %v, closed: %v", c.addr, c.token, err, socket.closed)
		}
		if err != nil && (!strings.Contains(err.Error(), "HALLEY_ADMIN_TOKEN") || !strings.Contains(err.Error(), c.addr.String())) {
			t.Errorf("%s: the error does not name the cause: %v", c.addr, err)
		}
	}
}

func TestRefusesASocketThatExposesALoopbackSetting(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		flags, socket string
		refusals      int
	}{
		{"--listen 127.0.0.1:8080", "::", 1},
		{"--listen 0.0.0.0:8080 --tls-listen localhost:8443", "::", 1},
		{"--listen 127.0.0.1:8080 --tls-listen 127.0.0.1:8443", "192.0.2.1", 2},
		{"--listen 127.0.0.1:8080", "127.0.0.1", 0},
		{"--listen 0.0.0.0:8080", "::", 0},
		{"", "::", 0}, // as in the package's balancer.yaml
	} {
		socket := &givenSocket{addr: &net.TCPAddr{IP: net.ParseIP(c.socket), Port: 80}}
		program := cli.Program{Name: "test", Commands: []cli.Command{{Name: "serve", Declare: func(source *cli.Settings) cli.Action {
			s := Declare(source, "127.0.0.1:8080", "a", Usage{})
			source.String(&s.TLSListen, "tls-listen", "ADDRESS", "Where to serve TLS.")
			return cli.Action{Run: func(ctx context.Context, _ cli.Call) error {
				_, err := s.Bind(ctx, func(_, _ string) (net.Listener, error) { return socket, nil })
				return err
			}}
		}}}}
		var said strings.Builder
		noEnv := func(string) (string, bool) { return "", false }
		status := program.Run(t.Context(), cli.Call{Args: strings.Fields("serve " + c.flags), LookupEnv: noEnv, Stdout: io.Discard, Stderr: &said})
		wantStatus := 2 * min(c.refusals, 1)
		if status != wantStatus || strings.Count(said.String(), "then ListenStream=") != c.refusals {
			t.Errorf("%+v: got the status %d and %q, want %d", c, status, said.String(), wantStatus)
		}
	}
}

// The port file exists only while its addresses are bound.
func TestPortFileIsThereWhileTheAddressesAre(t *testing.T) {
	path := filepath.Join(t.TempDir(), "ports")
	s := &Settings{Source: &cli.Settings{}, Listen: "127.0.0.1:0", PortFile: path}
	there := func() bool {
		_, err := os.Stat(path)
		return !errors.Is(err, fs.ErrNotExist)
	}
	if err := (cli.Ports{Listen: "127.0.0.1:1"}).WriteFile(path); err != nil {
		t.Fatal(err)
	}
	l, err := s.Bind(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if there() {
		t.Error("the file of the process before is there still")
	}
	if err := s.Announce(context.Background(), l, nil, zap.NewNop()); err != nil || !there() {
		t.Fatalf("not written: %v", err)
	}
	l.Close()
	if there() {
		t.Error("stays behind")
	}

	if l, err = s.Bind(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := (cli.Ports{Listen: "127.0.0.1:1"}).WriteFile(path); err != nil {
		t.Fatal(err)
	}
	l.Close()
	if !there() {
		t.Error("the file of the successor was removed")
	}

	s.PortFile = t.TempDir()
	if _, err := s.Bind(t.Context()); err == nil || !strings.Contains(err.Error(), s.PortFile) {
		t.Errorf("a directory: %v", err)
	}
	if _, err := os.Stat(s.PortFile); err != nil {
		t.Errorf("the directory: %v", err)
	}
	s.PortFile, s.Listen = path, "256.0.0.1:0"
	if _, err := s.Bind(t.Context()); err == nil || there() {
		t.Errorf("%v; the file is there: %v", err, there())
	}
}
