package main

import (
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// One balancer after the other takes over from the one before, which ends by itself
// and leaves the port file to its successor.
func TestHandoverAgainAndAgain(t *testing.T) {
	t.Parallel()
	file, socket := filepath.Join(t.TempDir(), "ports"), testenv.SocketPath(t)
	args := []string{"--listen", "127.0.0.1:0", "--comets", fakeComet(t), "--port-file", file, "--handover-socket", socket, "--stop-time", "1s", "--log-level", "warn"}
	c := start(t, unhurried, args...)
	ports := awaitPorts(t, c, file)
	var written os.FileInfo
	for range 4 {
		former := written
		await(t, "it has written the port file", func() bool {
			var err error
			written, err = os.Lstat(file)
			return err == nil && !os.SameFile(written, former)
		})
		next := start(t, unhurried, args...)
		select {
		case status := <-next.ended:
			t.Fatalf("the next one ended with %d: %s", status, next.stderr.String())
		case status := <-c.ended:
			c.ended <- status
			if status != 0 {
				t.Fatalf("status %d: %s", status, c.stderr.String())
			}
		case <-time.After(patience):
			t.Fatalf("the program does not end: %s", c.stderr.String())
		}
		if got := status(t, "http://"+ports.Listen+"/cometd/elsewhere"); got != http.StatusOK {
			t.Fatalf("the next one answers %d", got)
		}
		if now, err := cli.ReadPorts(file); err != nil || now.Listen != ports.Listen {
			t.Fatalf("the port file: %+v, %v", now, err)
		}
		c = next
	}
}

// Scripts start the next balancer as soon as this one has announced itself, so it must not do that before its
// handover socket exists. Here the socket cannot be created at all.
func TestNoAnnouncementWithoutHandoverSocket(t *testing.T) {
	t.Parallel()
	socket := testenv.SocketPath(t)
	// A directory is in the way of the socket's temporary name.
	if err := os.MkdirAll(filepath.Join(socket+"."+strconv.Itoa(os.Getpid()), "full"), 0o700); err != nil {
		t.Fatal(err)
	}
	comet := fakeComet(t)
	for range 10 { // the order of two goroutines is at stake
		c := start(t, nil, "--listen", "127.0.0.1:0", "--comets", comet, "--handover-socket", socket)
		status := c.wait(t)
		if log := c.stderr.String(); status != 1 || !strings.Contains(log, "handover: ") || strings.Contains(log, `"listening"`) {
			t.Fatalf("status %d: %s", status, log)
		}
	}
}

// A successor that fails leaves the running balancer as it was: serving, and with its port file.
func TestFailedSuccessorChangesNothing(t *testing.T) {
	t.Parallel()
	taken := testenv.Listen(t)
	// A successor whose only comet does not answer checks stays unready for check-timeout.
	silent := "http://" + taken.Addr().String()
	for name, c := range map[string]struct {
		args   []string
		stop   bool
		status int
	}{
		"its port file is a directory": {args: []string{"--port-file", t.TempDir()}, status: 1},
		"its gossip port is in use":    {args: []string{"--gossip", taken.Addr().String()}, status: 1},
		"it is stopped":                {args: []string{"--comets", silent, "--check-timeout", "1m"}, stop: true},
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "ports")
			args := []string{"--listen", "127.0.0.1:0", "--comets", fakeComet(t), "--port-file", file, "--handover-socket", testenv.SocketPath(t)}
			old := start(t, unhurried, args...)
			ports := awaitPorts(t, old, file)
			next := start(t, unhurried, append(args, c.args...)...)
			if c.stop {
				await(t, "it has the sockets", func() bool { return strings.Contains(old.stderr.String(), "passed the listening sockets") })
				next.cancel()
			}
			if got := next.wait(t); got != c.status || strings.Contains(next.stderr.String(), "took over") {
				t.Errorf("status %d: %s", got, next.stderr.String())
			}
			if now, err := cli.ReadPorts(file); err != nil || now != ports {
				t.Errorf("the port file: %+v, %v", now, err)
			}
			if got := status(t, "http://"+ports.Listen+"/cometd/elsewhere"); got != http.StatusOK || strings.Contains(old.stderr.String(), "has taken over") {
				t.Errorf("the running one answers %d: %s", got, old.stderr.String())
			}
		})
	}
}

// The port file would replace the socket.
func TestHandoverSocketIsNotThePortFile(t *testing.T) {
	path := testenv.SocketPath(t)
	c := start(t, nil, "--listen", "127.0.0.1:0", "--comets", fakeComet(t), "--port-file", path, "--handover-socket", path)
	if got := c.wait(t); got != 2 || !strings.Contains(c.stderr.String(), "is also the port-file") {
		t.Errorf("status %d: %s", got, c.stderr.String())
	}
}
