package engine

import (
	"fmt"
	"os"
)

// withShortPath calls use with another path of a folder. That of a socket may have only about 100 bytes.
func withShortPath[T any](folder string, use func(string) (T, error)) (none T, err error) {
	f, err := os.Open(folder)
	if err != nil {
		return none, err
	}
	defer f.Close()
	return use(fmt.Sprint("/proc/self/fd/", f.Fd()))
}
