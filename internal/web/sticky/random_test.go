package sticky

import (
	"strings"
	"testing"
)

// No character is likelier than another. If random used the bytes from 248 on, the first eight would be by a quarter.
func TestRandomIsUniform(t *testing.T) {
	t.Parallel()
	const each = 10_000 // with a standard deviation of 100
	drawn := randomBase62(each * len(alphabet))
	for _, c := range alphabet {
		if n := strings.Count(drawn, string(c)); n < each*9/10 || n > each*11/10 {
			t.Errorf("%c was drawn %d times, want about %d", c, n, each)
		}
	}
}
