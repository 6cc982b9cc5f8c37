package jetstream

import (
	"context"
	"errors"
	"slices"
	"time"

	js "github.com/nats-io/nats.go/jetstream"
	"go.uber.org/zap"

	"github.com/halleycomet/halley/internal/store/natslog"
)

// followWarnPeriod is how often a comet warns that it uses another store than its configuration names.
const followWarnPeriod = time.Minute

// quietFollows is how many attempts to follow a move may fail without a warning, so that each of three nodes has had its turns.
const quietFollows = 6

// route says where the log is: at the configured address, or where it has moved from there. Only Run uses it.
type route struct {
	address natslog.Address
	movedTo string // the URLs of address, or nothing if that is the configured one

	warned        time.Time
	failedFollows int
	// homeCheckAt is when to look whether the configured store has taken the place of one that fails.
	homeCheckAt time.Time
}

// isAlone reports whether no other comet can use the log.
func (r *route) isAlone() bool { return r.address.Engine != nil }

// noteReached is called whenever the log has been found in order.
func (s *Store) noteReached() {
	r := &s.route
	r.homeCheckAt = time.Now().Add(leaderTimeout)
	if r.movedTo != "" && time.Since(r.warned) >= followWarnPeriod {
		r.warned = time.Now()
		s.logger.Warn("the log has moved, and this comet follows it; restart the comet with this --store before you stop the old store", zap.String("store", r.movedTo))
	}
}

// reroute changes the route if a failure means that the log is elsewhere, and this comet finds it there. Since a comet creates a
// log wherever it finds none, it only goes to a store that is shown to have the right one.
func (s *Store) reroute(ctx context.Context, failure error, turn int) (hasChanged bool) {
	moved, hasMoved := errors.AsType[natslog.MovedError](failure)
	if !hasMoved {
		return !time.Now().Before(s.route.homeCheckAt) && s.returnHome(ctx, "", turn)
	}
	err := s.followMove(ctx, moved, turn)
	if err == nil || s.returnHome(ctx, moved.Log, turn) {
		return true
	}
	if s.route.failedFollows++; s.route.failedFollows >= quietFollows && time.Since(s.route.warned) >= followWarnPeriod {
		s.route.warned = time.Now()
		s.logger.Warn("the log has moved, and this comet cannot follow it; restart the comet with the new store", zap.String("store", moved.To), zap.Error(err))
	}
	return false
}

func (s *Store) followMove(ctx context.Context, moved natslog.MovedError, turn int) error {
	home := s.cfg.address()
	next, err := home.Follow(moved.To)
	if err != nil {
		return err
	}
	err = s.findLog(ctx, next, turn, func(info *js.StreamInfo) bool {
		isOldStore := info.Config.Metadata[natslog.MovedToKey] == moved.To
		return info.Config.Metadata[natslog.LogKey] == moved.Log && !isOldStore
	})
	if err == nil && slices.Equal(next.URLs, home.URLs) {
		s.route = route{address: home}
	} else if err == nil {
		s.route = route{address: next, movedTo: moved.To, homeCheckAt: time.Now().Add(leaderTimeout)}
	}
	return err
}

// returnHome goes back to the configured store if that has the log with an ID, which may be empty. It also does so if the
// operator has restored that store, in place of the one that fails.
func (s *Store) returnHome(ctx context.Context, log string, turn int) (hasReturned bool) {
	if s.route.movedTo == "" {
		return false
	}
	home := s.cfg.address()
	err := s.findLog(ctx, home, turn, func(info *js.StreamInfo) bool {
		jumps, _ := natslog.ParseJumps(info.Config)
		isWanted := info.Config.Metadata[natslog.LogKey] == log || jumps.HasMarkAbove(s.highest.Load())
		return isWanted && natslog.CheckOpen(info.Config) == nil
	})
	s.route.homeCheckAt = time.Now().Add(leaderTimeout)
	if err == nil {
		s.route = route{address: home}
	}
	return err == nil
}

// findLog fails unless a node at an address responds, and has a log that is wanted.
func (s *Store) findLog(ctx context.Context, address natslog.Address, turn int, isWanted func(*js.StreamInfo) bool) error {
	conn, err := address.Dial(ctx, turn, func(error) {})
	if err != nil {
		return err
	}
	defer conn.Close()
	var info js.StreamInfo
	if err := s.callStreamAPI(ctx, conn, "INFO", nil, &info); err != nil || isWanted(&info) {
		return err
	}
	return errors.New("the store at that address does not have the moved log")
}
