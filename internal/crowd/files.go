package crowd

import (
	"os"

	"github.com/halleycomet/halley/internal/net/openfiles"
)

// FreeDescriptors tells how many more files this process may open. It returns false if there is no known limit.
func FreeDescriptors() (int, bool) {
	limit := openfiles.Limit()
	if limit == 0 {
		return 0, false
	}
	open, _ := os.ReadDir("/dev/fd") // without it, none are counted
	return limit - len(open), true
}
