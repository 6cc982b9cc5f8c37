package park

import (
	"errors"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// waited is how a wait for the next request ended.
type waited struct {
	after time.Duration
	over  bool
	err   error
}

// lingerIn lets a new connection of the pool wait in a goroutine, and returns its client's end.
func lingerIn(t *testing.T, pool *Pool, ended chan<- waited) net.Conn {
	t.Helper()
	ours, theirs := net.Pipe()
	t.Cleanup(func() { ours.Close() })
	c := &Conn{Conn: ours, listener: &listener{pool: pool}}
	go func() {
		began := time.Now()
		_, over, err := c.linger(make([]byte, 1))
		ended <- waited{time.Since(began), over, err}
	}()
	return theirs
}

// Only so many connections wait in a goroutine, and only so long. The others are parked at once.
func TestLingeringIsLimited(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		pool, ended := New(nil), make(chan waited)
		for range maxLingering {
			lingerIn(t, pool, ended)
		}
		synctest.Wait()
		lingerIn(t, pool, ended)
		if w := <-ended; w != (waited{over: true}) {
			t.Errorf("one too many: %+v", w)
		}
		for range maxLingering {
			if w := <-ended; !w.over || w.after < lingerTime/2 || w.after > lingerTime || !errors.Is(w.err, os.ErrDeadlineExceeded) {
				t.Fatalf("without a request: %+v", w)
			}
		}

		go lingerIn(t, pool, ended).Write([]byte("G"))
		if w := <-ended; w != (waited{}) {
			t.Errorf("with a request, when there is room again: %+v", w)
		}
	})
}
