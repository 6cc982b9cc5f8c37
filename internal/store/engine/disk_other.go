//go:build !(linux || darwin || freebsd)

package engine

import "errors"

func measureDisk(string) (size, free float64, err error) { return 0, 0, errors.ErrUnsupported }
