package main

import (
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/cli"
)

// One balancer after the other takes over from the one before, which ends by itself
// and leaves the port file to its successor.
func TestHandoverAgainAndAgain(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("skipped: the other side is known on Linux only")
	}
	dir := t.TempDir()
	file, socket := filepath.Join(dir, "ports"), filepath.Join(dir, "s")
	args := []string{"--listen", "127.0.0.1:0", "--comets", fakeComet(t), "--port-file", file, "--handover-socket", socket, "--stop-time", "1s", "--log-level", "warn"}
	c := start(t, nil, args...)
	ports := awaitPorts(t, c, file)
	var written os.FileInfo
	for range 4 {
		former := written
		await(t, "it has written the port file", func() bool {
			var err error
			written, err = os.Lstat(file)
			return err == nil && !os.SameFile(written, former)
		})
		next := start(t, nil, args...)
		select {
		case status := <-next.ended:
			t.Fatalf("the next one ended with %d: %s", status, next.stderr.String())
		case status := <-c.ended:
			if c.ended <- status; status != 0 {
				t.Fatalf("status %d: %s", status, c.stderr.String())
			}
		case <-time.After(patience):
			t.Fatalf("the program does not end: %s", c.stderr.String())
		}
		if got := status("http://" + ports.Listen + "/cometd/elsewhere"); got != http.StatusOK {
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
	if runtime.GOOS != "linux" {
		t.Skip("skipped: the other side is known on Linux only")
	}
	socket := filepath.Join(t.TempDir(), "s")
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
