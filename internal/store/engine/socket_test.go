package engine

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestSocketIsPrivateAndWorksWithALongPath(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), strings.Repeat("long", 50))
	// A node that was killed has left its folder, which somebody has opened to all.
	if err := os.MkdirAll(filepath.Join(dir, socketDir, socketName), 0o777); err != nil {
		t.Fatal(err)
	}
	e, err := New(Config{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- e.Run(ctx) }()
	testenv.Receive(t, time.Minute, "the engine", e.Ready())
	if info, err := os.Stat(filepath.Join(dir, socketDir)); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("the socket's folder: %v, %v", info, err)
	}
	conn, err := nats.Connect("", nats.InProcessServer(Dir(dir)), nats.Timeout(time.Minute), nats.NoReconnect())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	// A command that is frozen does not hold up the stop.
	frozen, err := Dir(dir).InProcessConn()
	if err != nil {
		t.Fatal(err)
	}
	defer frozen.Close()
	if _, err := frozen.Write([]byte("CONNECT {}\r\nSUB loop 1\r\nPUB loop 4000000\r\n" + strings.Repeat("x", 4_000_000) + "\r\n")); err != nil {
		t.Fatal(err)
	}
	stop()
	testenv.Receive(t, time.Minute, "the stop", ended)
	if _, err := os.Stat(filepath.Join(dir, socketDir)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("after the stop, the socket's folder gives %v", err)
	}
}
