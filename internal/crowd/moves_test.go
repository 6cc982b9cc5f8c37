package crowd

import (
	"testing"

	"github.com/halleycomet/halley/internal/web/movewire"
)

func TestResultOfMove(t *testing.T) {
	t.Parallel()
	for frame, want := range map[string]movewire.Reason{
		`[{"channel":"/meta/connect","successful":true}]`:                                              "",
		`[{"channel":"/chat","data":"halley.move","ext":{"halley.move":{}}}]`:                          "",
		`[{"channel":"/chat"},{"channel":"/meta/connect","successful":true,"ext":{"halley.move":{}}}]`: movewire.Continued,
		`[{"channel":"/meta/connect","successful":false,"ext":{"halley.move":{"failed":"login"}}}]`:    movewire.Login,
		`[{"channel":"/meta/connect","successful":false,"ext":{"halley.move":{"failed":"\u001b"}}}]`:   movewire.Ended,
	} {
		if got := ResultOfMove([]byte(frame)); got != want {
			t.Errorf("%s: got %q, want %q", frame, got, want)
		}
	}
}
