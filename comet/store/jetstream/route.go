package jetstream

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"strings"
	"time"

	js "github.com/nats-io/nats.go/jetstream"
	"go.uber.org/zap"

	"github.com/halleycomet/halley/internal/invalid"
	"github.com/halleycomet/halley/internal/store/natslog"
)

// followWarnPeriod is how often a comet warns that it uses another store than its configuration names.
const followWarnPeriod = time.Minute

// route says where the log is: at the configured address, or where it has moved from there. Only Run uses it.
type route struct {
	address natslog.Address
	movedTo string // the URLs of address, or nothing if that is the configured one

	warned time.Time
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
		s.logger.Warn("the log has moved, and this comet follows it; set store to the new store before you remove the old one", zap.String("store", r.movedTo))
	}
}

// reroute changes the route if a failure means that the log is elsewhere, and this comet finds it there. Since a comet creates a
// log wherever it finds none, it only goes to a store that is shown to have the right one.
func (s *Store) reroute(ctx context.Context, failure error, turn int) (hasChanged bool) {
	r, home := &s.route, s.cfg.address()
	moved, hasMoved := errors.AsType[natslog.MovedError](failure)
	isMovedLog := func(info *js.StreamInfo) bool { return info.Config.Metadata[natslog.LogKey] == moved.Log }
	if hasMoved {
		isSuccessor := func(info *js.StreamInfo) bool {
			return isMovedLog(info) && info.Config.Metadata[natslog.MovedToKey] != moved.To // the address may lead back
		}
		if next, ok := followableAddress(home, moved.To); ok && s.hasLog(ctx, next, turn, isSuccessor) {
			*r = route{address: next, movedTo: moved.To, homeCheckAt: time.Now().Add(leaderTimeout)}
			if slices.Equal(next.URLs, home.URLs) {
				*r = route{address: home}
			}
			return true
		}
	}
	if r.movedTo == "" || (!hasMoved && time.Now().Before(r.homeCheckAt)) {
		return false
	}
	// The log may have come back, or the operator may have restored the configured store in place of the one that fails.
	isBack := s.hasLog(ctx, home, turn, func(info *js.StreamInfo) bool {
		jumps, _ := natslog.ParseJumps(info.Config)
		return natslog.CheckOpen(info.Config) == nil && ((hasMoved && isMovedLog(info)) || jumps.HasMarkAbove(s.highest.Load()))
	})
	r.homeCheckAt = time.Now().Add(leaderTimeout)
	if isBack {
		*r = route{address: home}
	}
	return isBack
}

// followableAddress returns the address for a list of URLs, if that needs nothing but the cloud's secrets. The configured
// credentials are for the configured store, so they go to no other.
func followableAddress(home natslog.Address, urls string) (next natslog.Address, ok bool) {
	next = natslog.Address{URLs: strings.Split(urls, ","), Secrets: home.Secrets}
	var mistakes invalid.Errors
	next.Check(&mistakes)
	needsLogin := slices.ContainsFunc(next.URLs, func(raw string) bool {
		u, err := url.Parse(raw)
		return err != nil || u.User != nil
	})
	return next, mistakes.Err() == nil && !needsLogin && next.LogName() == home.LogName()
}

// hasLog reports whether a node at an address responds, and has a log that is wanted.
func (s *Store) hasLog(ctx context.Context, address natslog.Address, turn int, isWanted func(*js.StreamInfo) bool) bool {
	conn, err := address.Dial(ctx, turn, func(error) {})
	if err != nil {
		return false
	}
	defer conn.Close()
	var info js.StreamInfo
	return s.callStreamAPI(ctx, conn, "INFO", nil, &info) == nil && isWanted(&info)
}
