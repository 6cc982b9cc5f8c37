package presence_test

import (
	"testing"

	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// Otherwise the channels below /presence would lose their guard, and still tell who is there.
func TestAProgramsHooksLeaveThoseOfPresence(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		n := startAlone(t)
		calls := 0
		n.Seti().OnAssociate(func(*comet.Session) { calls++ })
		n.Server().Derive(func(channel string) string { return map[string]string{"/typing": room}[channel] })
		b := open(t, n, "", room)
		must(t, n.Seti().Associate("ann", b.Session()))
		if users := usersOf(t, n, room); len(users) != 1 || calls != 1 {
			t.Errorf("the users are %q, after %d calls", users, calls)
		}
		if b.Publish(asking, 1) == nil || b.Publish("/typing", 1) == nil {
			t.Error("a publish has succeeded")
		}
	})
}
