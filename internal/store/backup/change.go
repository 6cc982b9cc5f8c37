package backup

import (
	"context"
	"errors"
	"time"

	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/store/natslog"
)

// A command may be suspended or cut off at any step, and another one may work on the store meanwhile. So each change first checks
// that the log is the one which this link has closed, or still is as the link has found it.

var errInterfered = errors.New("another command has changed the log meanwhile")

// stamp tells logs apart, and the closings of one log. It is zero if there is no log.
type stamp struct {
	log                     string
	state, closer, transfer string // empty while the log is open
}

// pastStamp is that of no log, and stands for a state that the link has changed itself.
var pastStamp = stamp{state: "past"}

func stampOf(info *js.StreamInfo) stamp {
	if info == nil {
		return stamp{}
	}
	metadata := info.Config.Metadata
	if !natslog.IsClosed(info.Config) {
		return stamp{log: metadata[natslog.LogKey]}
	}
	return stamp{metadata[natslog.LogKey], stateOf(info), metadata[closerKey], metadata[transferKey]}
}

func (s stamp) isOpen() bool { return s.log != "" && s.state == "" }

// adopt makes a log that the link has just looked at the one that it may change. Later calls only allow for what comets do:
// they create a log where there is none, and their late updates open one again.
func (l *link) adopt(info *js.StreamInfo) error {
	now := stampOf(info)
	isByComets := now.isOpen() && (l.adoptedLog == "" || l.adoptedLog == now.log)
	if l.hasAdopted && !isByComets && !l.mayChange(now) {
		return errInterfered
	}
	l.hasAdopted, l.adoptedLog, l.found = true, now.log, now
	l.mayBeGone = info != nil && isUnusedCopy(info) // a cluster deletes the rest of an upload by itself
	return nil
}

func (l *link) mayChange(now stamp) bool {
	return now == l.found || now.closer == l.id || (now == stamp{} && l.mayBeGone)
}

// lookBeforeChange returns the present stamp. NATS cannot change a stream conditionally, so a response that has taken long
// enough for another log to be opened is asked for once more.
func (l *link) lookBeforeChange(ctx context.Context) (stamp, error) {
	asked := time.Now().Round(0) // the monotonic clock may stand still while a machine is suspended
	info, err := l.askLeader(ctx)
	if err == nil && time.Since(asked) > natslog.ClosedTime {
		info, err = l.askLeader(ctx)
	}
	return stampOf(info), err
}

// update gives the log a configuration.
func (l *link) update(ctx context.Context, cfg js.StreamConfig) error {
	wanted := stampOf(&js.StreamInfo{Config: cfg})
	err := l.persist(ctx, func(ctx context.Context) error {
		switch now, err := l.lookBeforeChange(ctx); {
		case err != nil:
			return err
		case now == wanted && now.isOpen(): // comets and nodes may have changed it since, so it is not written again
			return nil
		case !l.mayChange(now):
			return errInterfered
		}
		return natslog.Call(ctx, l.conn, "UPDATE", cfg.Name, cfg, nil)
	})
	if err == nil && cfg.Name == l.Stream {
		l.found, l.mayBeGone = pastStamp, false
	}
	return err
}

// delete deletes the log or its helper stream, if that is there.
func (l *link) delete(ctx context.Context, stream string) error {
	_, err := l.deleteIfThere(ctx, stream)
	return err
}

func (l *link) deleteIfThere(ctx context.Context, stream string) (wasThere bool, err error) {
	err = l.persist(ctx, func(ctx context.Context) error {
		if now, err := l.lookBeforeChange(ctx); err != nil {
			return err
		} else if !l.mayChange(now) {
			return errInterfered
		}
		if stream == l.Stream {
			l.mayBeGone = true // also if the response is lost
		}
		return natslog.Call(ctx, l.conn, "DELETE", stream, nil, nil)
	})
	if natslog.HasCode(err, js.JSErrCodeStreamNotFound) {
		return false, nil
	}
	return err == nil, err
}
