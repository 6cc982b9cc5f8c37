package main

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestClientsPortAgreesOnReadinessDuringTheStopDelay(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "ports")
		c := start(t, nil, "--listen", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--port-file", file, "--comets", "http://"+testenv.Addr(t),
			"--stop-delay", "3s", "--path", "/replaced", "--path", "/a,/b")
		ports := awaitPorts(t, c, file)
		expect := func(want int) {
			if admin, own := status(t, "http://"+ports.Admin+"/readyz"), status(t, "http://"+ports.Listen+"/a/readyz"); admin != want || own != want {
				t.Errorf("got %d from the admin listener and %d from the clients' port, want %d", admin, own, want)
			}
		}
		time.Sleep(3 * time.Second)
		expect(200)
		time.AfterFunc(time.Second, func() { expect(503) })
		c.end(t)
	})
}
