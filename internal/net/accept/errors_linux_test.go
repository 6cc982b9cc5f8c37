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
