package backup

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/halleycomet/halley/internal/sleep"
)

// claimTime is how long a command waits for the objection of another one.
const claimTime = 250 * time.Millisecond

var errClaimed = errors.New("another restore, move or erasure is using the store")

// claim keeps two commands from changing a log at once. It is a subscription, so it ends with a command that is killed. Each
// command announces itself, and any other one objects. If two begin together, both fail before they have changed anything.
type claim struct {
	command     string // a random text
	isContested atomic.Bool
}

const announcement = "announces "

func (l *link) claimSubject() string { return l.helperStream() + ".claim" }

// claimFor fails if another command has claimed the log. The claim holds for the link's later connections too.
func (l *link) claimFor(ctx context.Context, command string) error {
	l.claim = &claim{command: command}
	err := cmp.Or(l.listenForClaims(), l.checkPublish(l.claimSubject(), announcement+command))
	if err != nil {
		return err
	}
	sleep.For(ctx, claimTime)
	if l.claim.isContested.Load() {
		return errClaimed
	}
	return ctx.Err()
}

func (l *link) listenForClaims() error {
	c, conn := l.claim, l.conn
	if c == nil {
		return nil
	}
	_, err := conn.Subscribe(l.claimSubject(), func(m *nats.Msg) {
		command, isNew := strings.CutPrefix(string(m.Data), announcement)
		if command == c.command {
			return
		}
		c.isContested.Store(true)
		if isNew {
			_ = conn.Publish(m.Subject, []byte(c.command)) // fails only if the connection has
		}
	})
	return err
}
