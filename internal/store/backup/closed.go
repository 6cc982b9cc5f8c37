package backup

import (
	"context"
	"maps"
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
