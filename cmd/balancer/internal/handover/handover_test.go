//go:build unix

package handover

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// offered is an Offer that runs.
type offered struct {
	*Offer
	ln     net.Listener
	cancel context.CancelFunc
	ended  chan error

	yields, resumes atomic.Int32
}

func offering(t *testing.T, path string, patience time.Duration, changes ...func(*Offer)) *offered {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	f := &offered{ln: ln, ended: make(chan error, 1)}
	f.Offer = &Offer{
		Path: path, Sockets: []Socket{{Name: "listen", Addr: "configured:1", Listener: ln}}, Gossip: "gossip:1", Log: zap.NewNop(),
		LeaveGossip:  func(context.Context) error { f.yields.Add(1); return nil },
		RejoinGossip: func(context.Context) error { f.resumes.Add(1); return nil },
		TicketKeys:   func() [][32]byte { return [][32]byte{{1}, {2}} },
		readyTimeout: patience,
	}
	for _, change := range changes {
		change(f.Offer)
	}
	ctx, cancel := context.WithCancel(context.Background())
	f.cancel = cancel
	go func() { f.ended <- f.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-f.ended; err != nil && !errors.Is(err, ErrTaken) {
			t.Errorf("Run: %v", err)
		}
	})
	until(t, "it offers", func() bool {
		conn, err := net.Dial("unix", path)
		if err == nil {
			conn.Close()
		}
		return err == nil
	})
	return f
}

func until(t *testing.T, what string, cond func() bool) {
	t.Helper()
	testenv.Until(t, 20*time.Second, what, cond)
}

func ask(t *testing.T, path string) *Predecessor {
	t.Helper()
	p, err := Request(path)
	if err != nil || p == nil {
		t.Fatalf("%v, %v", p, err)
	}
	t.Cleanup(p.Close)
	return p
}

// A connection that waits when the old process closes its socket is accepted by the
// new one.
func TestSocketsArePassedOn(t *testing.T) {
	path := testenv.SocketPath(t)
	old := offering(t, path, 0)
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("mode %v, %v", info.Mode(), err)
	}
	p := ask(t, path)
	for _, other := range [][2]string{{"admin", "configured:1"}, {"listen", "configured:2"}} {
		if ln, err := p.Take(other[0], other[1]); ln != nil || err != nil {
			t.Errorf("%v: %v, %v", other, ln, err)
		}
	}
	ln, err := p.Take("listen", "configured:1")
	if err != nil || ln == nil {
		t.Fatalf("%v, %v", ln, err)
	}
	defer ln.Close()
	if p.Gossip() != "gossip:1" {
		t.Errorf("gossip %q", p.Gossip())
	}
	if keys := p.TicketKeys(); !slices.Equal(keys, old.TicketKeys()) {
		t.Errorf("%d keys of tickets", len(keys))
	}
	if err := p.AskToLeaveGossip(); err != nil || old.yields.Load() != 1 {
		t.Errorf("%v, %d yields", err, old.yields.Load())
	}
	waiting, err := net.Dial("tcp", old.ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer waiting.Close()
	if err := p.Ready(); err != nil {
		t.Fatal(err)
	}
	if err := <-old.ended; !errors.Is(err, ErrTaken) {
		t.Errorf("Run: %v", err)
	}
	old.ended <- nil
	old.ln.Close()
	later, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer later.Close()
	for _, want := range []net.Conn{waiting, later} {
		got, err := ln.Accept()
		if err != nil || got.RemoteAddr().String() != want.LocalAddr().String() {
			t.Fatalf("accepted %v, %v", got, err)
		}
		got.Close()
	}
	if old.resumes.Load() != 0 {
		t.Error("the gossip was taken up again")
	}
	// The third process finds the second one's socket; the first one's file does not interfere.
	next := offering(t, path, 0)
	if ask(t, path).Gossip() != next.Gossip {
		t.Error("nobody offers")
	}
}

// A new process that goes away before it is ready changes nothing.
func TestSuccessorFails(t *testing.T) {
	path := testenv.SocketPath(t)
	old := offering(t, path, 0)
	p := ask(t, path)
	if err := p.AskToLeaveGossip(); err != nil {
		t.Fatal(err)
	}
	p.Close()
	until(t, "the gossip is taken up again", func() bool { return old.resumes.Load() == 1 })
	ask(t, path).Close()
	if p := ask(t, path); p.AskToLeaveGossip() != nil || p.Ready() != nil {
		t.Error("the next one cannot take over")
	}
	if err := <-old.ended; !errors.Is(err, ErrTaken) {
		t.Errorf("Run: %v", err)
	}
	old.ended <- nil
}

// One that is not ready in time is told so.
func TestSuccessorIsLate(t *testing.T) {
	path := testenv.SocketPath(t)
	old := offering(t, path, 50*time.Millisecond)
	conn, err := net.Dial("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	p := &Predecessor{line: lineConn{conn: conn.(*net.UnixConn)}}
	defer p.Close()
	// The request to yield is sent with the greeting, so it arrives before the timeout starts.
	if err := p.line.writeLine(fmt.Sprintf(`{"version":%d}`+"\n%s", version, lineYield)); err != nil {
		t.Fatal(err)
	}
	if _, err := p.line.readHello(); err != nil {
		t.Fatal(err)
	}
	if got, err := p.line.readLine(time.Now().Add(stepTimeout)); got != lineYielded {
		t.Fatalf("%q, %v", got, err)
	}
	until(t, "it has waited for long enough", func() bool { return old.resumes.Load() == 1 })
	if err := p.Ready(); !errors.Is(err, ErrNotReadyInTime) {
		t.Errorf("Ready: %v", err)
	}
}

// A predecessor that dies leaves the new one on its own.
func TestPredecessorDies(t *testing.T) {
	path := testenv.SocketPath(t)
	old := offering(t, path, 0)
	p := ask(t, path)
	old.cancel()
	if err := <-old.ended; err != nil {
		t.Errorf("Run: %v", err)
	}
	old.ended <- nil
	if err := p.Ready(); err != nil {
		t.Errorf("Ready: %v", err)
	}
	if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("its file: %v", err)
	}
}

func TestNobodyOffers(t *testing.T) {
	path := testenv.SocketPath(t)
	if p, err := Request(path); p != nil || err != nil {
		t.Errorf("%v, %v", p, err)
	}
	ln, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		t.Fatal(err)
	}
	ln.SetUnlinkOnClose(false) // as a process that was killed leaves it
	ln.Close()
	if p, err := Request(path); p != nil || err != nil {
		t.Errorf("%v, %v", p, err)
	}
	offering(t, path, 0)
	ask(t, path)
	file := filepath.Join(t.TempDir(), "f")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := (&Offer{Path: file}).Run(t.Context()); err == nil || !strings.Contains(err.Error(), "not a socket") {
		t.Errorf("a file: %v", err)
	}
}

// A peer that does not speak the protocol gets no sockets, and does not end the offer.
func TestStrangers(t *testing.T) {
	path := testenv.SocketPath(t)
	offering(t, path, 0)
	for _, says := range []string{"", "GET / HTTP/1.1\r\n\r\n", `{"version":2}` + "\n", strings.Repeat("x", maxLine+5000), `{"version":1}` + "\nnonsense\n"} {
		conn, err := net.Dial("unix", path)
		if err != nil {
			t.Fatal(err)
		}
		io.WriteString(conn, says)
		conn.(*net.UnixConn).CloseWrite()
		_, _ = io.Copy(io.Discard, conn) // until it hangs up
		conn.Close()
	}
	ask(t, path)
}

// activated is what a child of the test was given.
const activatedVar = "HANDOVER_TEST_NAMES"

func TestMain(m *testing.M) {
	if names := os.Getenv(activatedVar); names != "" {
		os.Setenv("LISTEN_PID", strconv.Itoa(os.Getpid()))
		found, err := Activated(strings.Split(names, ",")...)
		if err != nil {
			os.Stdout.WriteString("error: " + err.Error())
		}
		for _, name := range strings.Split(names, ",") {
			if ln := found[name]; ln != nil {
				os.Stdout.WriteString(name + "=" + ln.Addr().String() + " ")
			}
		}
		if os.Getenv("LISTEN_FDS") != "" {
			os.Stdout.WriteString("the environment is as it was")
		}
		os.Exit(0)
	}
	os.Exit(m.Run())
}

func TestActivated(t *testing.T) {
	var files []*os.File
	var addrs []string
	for range 2 {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer ln.Close()
		f, err := ln.(*net.TCPListener).File()
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		files, addrs = append(files, f), append(addrs, ln.Addr().String())
	}
	for _, c := range []struct {
		names string // of the sockets that are given
		n     int
		want  string
	}{
		{"", 0, ""},
		{"listen", 1, "listen=" + addrs[0] + " "},
		{"halley.socket", 1, "listen=" + addrs[0] + " "},
		{"admin", 1, "admin=" + addrs[0] + " "},
		{"admin:listen", 2, "listen=" + addrs[1] + " admin=" + addrs[0] + " "},
		{"", 1, "listen=" + addrs[0] + " "},
		{"listen:halley.socket", 2, "error: socket activation: name the sockets listen, admin, each at most once (FileDescriptorName=), not halley.socket"},
		{"listen:listen", 2, "error: socket activation: name the sockets listen, admin, each at most once (FileDescriptorName=), not listen"},
	} {
		cmd := exec.Command(os.Args[0])
		cmd.Env = append(os.Environ(), activatedVar+"=listen,admin")
		if c.n > 0 {
			cmd.Env = append(cmd.Env, "LISTEN_FDS="+strconv.Itoa(c.n), "LISTEN_FDNAMES="+c.names)
		}
		cmd.ExtraFiles = files[:c.n]
		out, err := cmd.CombinedOutput()
		if got := string(out); err != nil || got != c.want {
			t.Errorf("%d sockets named %q: %v %q, want %q", c.n, c.names, err, got, c.want)
		}
	}
}

// A process that dies before it has answered is no predecessor. One that lives and hangs up is an error.
func TestPredecessorDiesBeforeItAnswers(t *testing.T) {
	for _, dies := range []bool{true, false} {
		path := testenv.SocketPath(t)
		ln, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
		if err != nil {
			t.Fatal(err)
		}
		ln.SetUnlinkOnClose(false)
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			for {
				conn, err := ln.Accept()
				if err != nil {
					return
				}
				if dies {
					ln.Close()
				}
				conn.Close()
			}
		}()
		if p, err := Request(path); p != nil || (err == nil) != dies {
			t.Errorf("dies %v: %v, %v", dies, p, err)
		}
		ln.Close()
		<-ended
	}
}

// Request fails if the other side does not follow the protocol.
func TestAskRefuses(t *testing.T) {
	for says, want := range map[string]string{
		`{"version":2}`: "version 2",
		`{"version":1,"sockets":[{"name":"listen","addr":"a"}]}`: "received 0 of 1 announced sockets",
		`nonsense`:                        "not a greeting",
		strings.Repeat("x", maxLine+5000): "too long",
	} {
		path := testenv.SocketPath(t)
		ln, err := net.Listen("unix", path)
		if err != nil {
			t.Fatal(err)
		}
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			defer conn.Close()
			_, _ = conn.Write([]byte(says + "\n")) // the other side may not read all of it
			_, _ = conn.Read(make([]byte, 4096))
		}()
		if p, err := Request(path); p != nil || err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.50q: %v, %v; want %q", says, p, err, want)
		}
		ln.Close()
		<-ended
	}
}

// A process that has no gossip, or has left it already, is not asked to leave it.
func TestYieldOnce(t *testing.T) {
	path := testenv.SocketPath(t)
	old := offering(t, path, 0)
	p := ask(t, path)
	if err := p.AskToLeaveGossip(); err != nil {
		t.Fatal(err)
	}
	if err := p.AskToLeaveGossip(); err == nil || old.yields.Load() != 1 {
		t.Errorf("again: %v, %d yields", err, old.yields.Load())
	}
	until(t, "the gossip is taken up again", func() bool { return old.resumes.Load() == 1 })

	without := &Offer{Log: zap.NewNop(), readyTimeout: time.Minute}
	mine, theirs := unixPair(t)
	ended := make(chan error, 1)
	go func() {
		_, err := without.serveSuccessor(t.Context(), theirs)
		ended <- err
	}()
	l := &lineConn{conn: mine}
	defer l.close()
	if err := l.writeHello(hello{Version: version}); err != nil {
		t.Fatal(err)
	}
	if _, err := l.readHello(); err != nil {
		t.Fatal(err)
	}
	if err := l.writeLine(lineYield); err != nil {
		t.Fatal(err)
	}
	if err := <-ended; err == nil || !strings.Contains(err.Error(), lineYield) {
		t.Errorf("without gossip: %v", err)
	}
}

func unixPair(t *testing.T) (a, b *net.UnixConn) {
	t.Helper()
	ln, err := net.ListenUnix("unix", &net.UnixAddr{Name: testenv.SocketPath(t), Net: "unix"})
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	if a, err = net.DialUnix("unix", nil, ln.Addr().(*net.UnixAddr)); err != nil {
		t.Fatal(err)
	}
	if b, err = ln.AcceptUnix(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { a.Close(); b.Close() })
	return a, b
}
