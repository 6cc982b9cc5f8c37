package accept

import (
	"syscall"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestErrorsOfANewConnectionPass(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		for _, errno := range []syscall.Errno{syscall.EPROTO, syscall.ENETDOWN, syscall.EHOSTUNREACH, syscall.ENONET} {
			if _, err := WithRetry(&failing{errs: []error{accept4(errno)}}, func(error) {}).Accept(); err != nil {
				t.Errorf("got %v, want another attempt", err)
			}
		}
	})
}

// A comet closes resting connections for each failure that it is told of.
func TestErrorOfANewConnectionIsNoLackOfRoom(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		ln := &failing{}
		for _, errno := range []syscall.Errno{syscall.ENOPROTOOPT, syscall.EHOSTDOWN, syscall.EOPNOTSUPP, syscall.ENETUNREACH, syscall.ETIMEDOUT} {
			ln.errs = append(ln.errs, accept4(errno))
		}
		if _, err := WithRetry(ln, func(err error) { t.Errorf("got a report of %v, want none", err) }).Accept(); err != nil {
			t.Errorf("got %v, want another attempt", err)
		}
	})
}
