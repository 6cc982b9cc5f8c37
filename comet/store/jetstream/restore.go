package jetstream

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/sleep"
	"github.com/halleycomet/halley/internal/store/storetls"
)

var (
	errInUse = errors.New("comets are using the store, and may have issued positions twice: stop them, and put the backup in place again")
	errClock = errors.New("this machine's clock is behind the log's")
)

// MarkRestored makes a log that was restored from a backup safe for clients. Call it before any comet uses the log. Its
// records keep their positions, and new ones go on above all that were issued after the backup. What was published
// then is lost, so the coverage begins anew.
//
// It changes no limits, tries until ctx ends, and may be repeated. It returns the number of records.
func MarkRestored(ctx context.Context, cfg Config) (records uint64, err error) {
	s, err := New(cfg)
	if err != nil {
		return 0, err
	}
	cause := ctx.Err()
	for turn := 0; ctx.Err() == nil; turn++ {
		records, err = s.markRestored(ctx, turn)
		switch {
		case hasCode(err, js.JSErrCodeStreamNotFound):
			return 0, fmt.Errorf("the store has no log %q", cfg.logName())
		case err == nil, errors.Is(err, errInUse), errors.Is(err, errClock), errors.Is(err, ErrLayout):
			return records, err
		case cause == nil || ctx.Err() == nil:
			cause = err
		}
		sleep.For(ctx, redialPause)
	}
	return 0, errors.Join(cause, ctx.Err())
}

func (s *Store) markRestored(ctx context.Context, turn int) (records uint64, err error) {
	conn, err := s.dial(ctx, turn)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	if err := s.checkUnused(conn); err != nil {
		return 0, err
	}
	err = s.updateStream(ctx, conn, func(info *js.StreamInfo) (bool, error) {
		records = info.State.Msgs
		return true, addPositionJump(info, time.Now())
	})
	return records, err
}

// usersSubject is one that each comet subscribes to, only to show that it is there. It is empty on somebody else's NATS,
// where that would take further permissions.
func (s *Store) usersSubject(conn *nats.Conn) string {
	if !strings.HasPrefix(conn.ConnectedServerName(), storetls.ServerPrefix) {
		return ""
	}
	return "halley-users." + s.stream
}

func (s *Store) announceUse(conn *nats.Conn) {
	if subject := s.usersSubject(conn); subject != "" {
		_, _ = conn.SubscribeSync(subject) // fails only if the connection has
	}
}

// checkUnused returns errInUse if a comet has announced itself. NATS reports a request without receivers before it
// answers the next ping, so this does not depend on a timeout.
func (s *Store) checkUnused(conn *nats.Conn) error {
	subject := s.usersSubject(conn)
	if subject == "" {
		return nil
	}
	inbox, err := conn.SubscribeSync(conn.NewInbox())
	if err != nil {
		return err
	}
	if err := errors.Join(conn.PublishRequest(subject, inbox.Subject, nil), conn.Flush()); err != nil {
		return err
	}
	reports, _, err := inbox.Pending()
	if err == nil && reports == 0 {
		return errInUse
	}
	return err
}

// addPositionJump lets the positions go on at the present microsecond. A log begins at its time of creation and takes fewer than
// a million records a second, so it has issued none as high.
func addPositionJump(info *js.StreamInfo, now time.Time) error {
	next, metadata := jump{info.State.LastSeq, uint64(now.UnixMicro())}, info.Config.Metadata
	if next.Position <= positionsOf(info).End || now.Before(info.State.LastTime) {
		return errClock
	}
	coverage := store.Coverage{}
	_ = json.Unmarshal([]byte(metadata[coverageKey]), &coverage) // comets add what is missing
	for pattern := range coverage {
		coverage[pattern] = next.Position
	}
	all, _ := parseJumps(info.Config)
	// A power failure can take records from before an earlier jump. The jumps would then be out of order, which no reader accepts.
	all = slices.DeleteFunc(all, func(j jump) bool { return j.Sequence > next.Sequence })
	jumpsText, _ := json.Marshal(append(all, next))
	coverageText, _ := json.Marshal(coverage)
	metadata[layoutKey], metadata[logKey] = restoredVersion, rand.Text()
	metadata[jumpsKey], metadata[coverageKey] = string(jumpsText), string(coverageText)
	return nil
}
