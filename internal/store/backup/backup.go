package backup

import (
	"bufio"
	"context"
	"errors"
	"io"

	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/store/natslog"
)

// Source is a log that can be backed up: one that a store serves, or one in a stopped node's directory.
type Source interface {
	// copyTo passes the log to write, which may be called again after it has failed with errOvertaken.
	copyTo(ctx context.Context, progress Progress, write func(contents) (Summary, error)) (Summary, error)
}

// Running is the log of a store that may be in use. Its backup has all that was confirmed before, and has not expired.
type Running natslog.Address

func (r Running) copyTo(ctx context.Context, progress Progress, write func(contents) (Summary, error)) (Summary, error) {
	l, err := connect(ctx, natslog.Address(r), progress)
	if err != nil {
		return Summary{}, err
	}
	defer l.close()
	return l.copyTo(ctx, func(info *js.StreamInfo) error { return natslog.CheckOpen(info.Config) }, write)
}

// Save writes a backup into a file. An earlier backup there is replaced only by a whole one.
func Save(ctx context.Context, from Source, path string, progress Progress) (Summary, error) {
	return from.copyTo(ctx, progress, func(c contents) (Summary, error) { return writeFile(path, c, progress) })
}

// Send writes a backup into a stream. What a failure leaves there lacks its checksum, so no restore takes it.
func Send(ctx context.Context, from Source, to io.Writer, progress Progress) (Summary, error) {
	return from.copyTo(ctx, progress, func(c contents) (Summary, error) {
		// Expiry is most likely to overtake the start of a copy. That is held back, so that the backup can begin again.
		sent := &noticingWriter{Writer: to}
		held := bufio.NewWriterSize(sent, 1<<20)
		t, err := encode(held, c, progress)
		if errors.Is(err, errOvertaken) && sent.hasBegun {
			return Summary{}, errors.New(err.Error() + ", and a stream cannot begin again; repeat the backup, or write it to a file")
		} else if err != nil {
			return Summary{}, err
		}
		return c.summary(t), held.Flush()
	})
}

type noticingWriter struct {
	io.Writer
	hasBegun bool
}

func (w *noticingWriter) Write(p []byte) (int, error) {
	w.hasBegun = true
	return w.Writer.Write(p)
}

// maxSaves is how often a backup begins, if the oldest messages expire before it has copied them.
const maxSaves = 3

// copyTo passes the log to write, unless accept refuses that.
func (l *link) copyTo(ctx context.Context, accept func(*js.StreamInfo) error, write func(contents) (Summary, error)) (Summary, error) {
	for attempt := 1; ; attempt++ {
		info, err := l.existingInfo(ctx)
		if err == nil {
			err = accept(info)
		}
		if err != nil {
			return Summary{}, err
		}
		s, err := write(l.contents(ctx, info))
		if !errors.Is(err, errOvertaken) || attempt == maxSaves {
			return s, err
		}
	}
}
