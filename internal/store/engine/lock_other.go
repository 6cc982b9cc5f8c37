//go:build !unix

package engine

import (
	"errors"
	"os"
)

func lock(*os.File) error {
	return errors.New("directories cannot be locked on this system; use a NATS server of your own")
}

func release(f *os.File) error { return f.Close() }
