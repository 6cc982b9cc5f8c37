//go:build race

package netpoll

import "golang.org/x/sys/unix"

// Only the ordinary calls tell the race detector that a write to a connection happens before the read at its other end.

func rawRead(fd uintptr, p []byte) (int, error) { return unix.Read(int(fd), p) }

func rawWrite(fd uintptr, p []byte) (int, error) { return unix.Write(int(fd), p) }

func rawEpollWait(fd uintptr, events []unix.EpollEvent) (int, error) {
	return unix.EpollWait(int(fd), events, 0)
}
