package backup

import (
	"context"
	"errors"

	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/store/natslog"
)

// Save writes a backup of a log that may be in use. It has all that was confirmed before the call, and has not expired.
func Save(ctx context.Context, from natslog.Address, path string, progress Progress) (Summary, error) {
	l, err := connect(ctx, from, progress)
	if err != nil {
		return Summary{}, err
	}
	defer l.close()
	return l.save(ctx, path, func(info *js.StreamInfo) error { return natslog.CheckOpen(info.Config) })
}

// maxSaves is how often a backup begins, if the oldest messages expire before it has copied them.
const maxSaves = 3

// save writes a backup of the log, unless accept refuses that.
func (l *link) save(ctx context.Context, path string, accept func(*js.StreamInfo) error) (Summary, error) {
	for attempt := 1; ; attempt++ {
		info, err := l.existingInfo(ctx)
		if err == nil {
			err = accept(info)
		}
		if err != nil {
			return Summary{}, err
		}
		s, err := writeFile(path, l.contents(ctx, info), l.progress)
		if !errors.Is(err, errOvertaken) || attempt == maxSaves {
			return s, err
		}
	}
}
