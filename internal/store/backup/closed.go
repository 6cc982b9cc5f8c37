package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/sleep"
	"github.com/halleycomet/halley/internal/store/natslog"
)

// transferKey is in the metadata of a copy that is not open yet, and of the log that has moved there.
const transferKey = natslog.KeyPrefix + "transfer"

// settleTime is how long appends and updates may still arrive that comets had sent before a log was closed.
const settleTime = time.Second

// reconnectTime is how long comets take to notice that a log is open, so that a publish succeeds when the command has ended.
const reconnectTime = 400 * time.Millisecond

// closed returns the configuration of a log that takes no messages. No channel has its subject.
func closed(cfg js.StreamConfig, layout string) js.StreamConfig {
	cfg.Subjects, cfg.Metadata = []string{layoutOf(cfg).Log + "%closed"}, maps.Clone(cfg.Metadata)
	cfg.Metadata[natslog.LayoutKey] = layout
	return cfg
}

// opened is the reverse of closed.
func opened(cfg js.StreamConfig) js.StreamConfig {
	cfg.Subjects, cfg.Metadata = []string{layoutOf(cfg).Log + ">"}, maps.Clone(cfg.Metadata)
	delete(cfg.Metadata, transferKey)
	delete(cfg.Metadata, natslog.MovedToKey)
	cfg.Metadata[natslog.LayoutKey] = natslog.Plain
	if cfg.Metadata[natslog.JumpsKey] != "" {
		cfg.Metadata[natslog.LayoutKey] = natslog.Jumping
	}
	return cfg
}

func layoutOf(cfg js.StreamConfig) natslog.Layout {
	return natslog.LayoutOf(strings.TrimPrefix(cfg.Name, natslog.StreamPrefix))
}

// stateOf returns the layout of a log, which for a closed one is the reason.
func stateOf(info *js.StreamInfo) string { return info.Config.Metadata[natslog.LayoutKey] }

// isUnusedCopy reports whether a log was loaded by a command that has not opened it.
func isUnusedCopy(info *js.StreamInfo) bool {
	return stateOf(info) == natslog.Restoring && info.Config.Metadata[transferKey] != ""
}

func (l *link) update(ctx context.Context, cfg js.StreamConfig) error {
	return l.call(ctx, "UPDATE", l.Stream, cfg, nil)
}

func (l *link) delete(ctx context.Context, stream string) error {
	if err := l.call(ctx, "DELETE", stream, nil, nil); !natslog.HasCode(err, js.JSErrCodeStreamNotFound) {
		return err
	}
	return nil
}

// open lets comets use a closed log, with the given configuration.
func (l *link) open(ctx context.Context, cfg js.StreamConfig) error {
	if err := l.delete(ctx, l.helperStream()); err != nil {
		return err
	}
	if err := l.update(ctx, opened(cfg)); err != nil || l.address.IsTemporary {
		return err
	}
	sleep.For(ctx, reconnectTime)
	return nil
}

// helperStream is the name of the guard, and of a trial load. No log can have it.
func (l *link) helperStream() string { return "halley_restore-" + l.address.LogName() }

// addGuard keeps comets from creating the log. It fails while there is an open one. The result is the number of replicas that
// the store gives a log, unless one is wanted.
func (l *link) addGuard(ctx context.Context, wanted int) (replicas int, err error) {
	cfg := js.StreamConfig{
		Name: l.helperStream(), Subjects: []string{l.Log + "%guard"}, Replicas: cmp.Or(wanted, l.NewStream(0).Replicas), MaxBytes: 1024,
	}
	var existing js.StreamInfo
	if err := l.call(ctx, "INFO", cfg.Name, nil, &existing); err != nil && !natslog.HasCode(err, js.JSErrCodeStreamNotFound) {
		return 0, err
	}
	if slices.Equal(existing.Config.Subjects, cfg.Subjects) { // a command that was killed has left it
		return existing.Config.Replicas, nil
	}
	if err := l.delete(ctx, cfg.Name); err != nil { // or a trial load
		return 0, err
	}
	if err = l.call(ctx, "CREATE", cfg.Name, cfg, nil); natslog.HasCode(err, natslog.CodeNotClustered) {
		cfg.Replicas = 1
		err = l.call(ctx, "CREATE", cfg.Name, cfg, nil)
	}
	return cfg.Replicas, err
}

// vacancy is a store that has no log, and in which comets cannot create one.
type vacancy struct {
	template js.StreamConfig // for the next log, with the replicas, placement and compression of the former one
	issued   uint64          // the highest position of the former log
}

// maxClosings is how often a log is closed, if comets keep creating it or overwriting its configuration.
const maxClosings = 5

// vacate closes and deletes the log, if there is one. Before it closes the log, and again when that no longer changes, it asks
// accept. After that it calls beforeDelete. If one of these fails, the log is as it was.
func (l *link) vacate(ctx context.Context, accept func(*js.StreamInfo) error, beforeDelete func() error) (v vacancy, err error) {
	var wasOpen *js.StreamInfo
	defer func() {
		if err != nil && wasOpen != nil {
			err = errors.Join(err, explain("opening the log again", l.open(context.WithoutCancel(ctx), wasOpen.Config)))
		}
	}()
	l.progress("closing the store", 0, 0)
	v.template = l.NewStream(0)
	for attempt := 1; ; attempt++ {
		old, err := l.info(ctx)
		if err != nil {
			return v, err
		}
		replicas := 0
		if old != nil {
			if err := accept(old); err != nil {
				return v, err
			}
			replicas = old.Config.Replicas
		}
		if old != nil && !natslog.IsClosed(old.Config) {
			wasOpen = old
			if err := l.update(ctx, closed(old.Config, natslog.Restoring)); err != nil {
				return v, err
			}
		}
		v.template.Replicas, err = l.addGuard(ctx, replicas)
		if err == nil {
			break
		} else if !natslog.HasCode(err, natslog.CodeSubjectsTaken) || attempt == maxClosings {
			return v, err
		}
	}
	if wasOpen != nil {
		sleep.For(ctx, settleTime)
	}
	old, err := l.info(ctx)
	if err != nil || old == nil {
		return v, err
	}
	if err := accept(old); err != nil {
		return v, err
	}
	if err := beforeDelete(); err != nil {
		return v, err
	}
	all, _ := natslog.ParseJumps(old.Config)
	v.issued, v.template.Placement, v.template.Compression = all.Span(old).End, old.Config.Placement, old.Config.Compression
	if err := l.delete(ctx, l.Stream); err != nil {
		return v, err
	}
	// The log is gone for two of the checks in which a node looks at its files, so that the node forgets it.
	sleep.For(ctx, natslog.ClosedTime-settleTime)
	if wasOpen == nil {
		sleep.For(ctx, settleTime) // a command that was killed may only just have closed it
	}
	return v, nil
}

// explain names the step at which an error has occurred, if there is one.
func explain(step string, err error) error {
	if err != nil {
		return fmt.Errorf("%s: %w", step, err)
	}
	return nil
}
