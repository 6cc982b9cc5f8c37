package backup

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/store/logfiles"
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

// Stopped is the log in the directory of a node that does not run. Reading it changes nothing and takes no lock, so it works on
// a read-only snapshot, and the node can start meanwhile. The backup fails if that node then deletes what it has yet to copy.
type Stopped struct {
	// Folder is that of the log's stream.
	Folder string
	// IsReplica says that the node is one of three. Its backup may lack messages anyway, so damage does not make it fail.
	IsReplica bool
}

func (s Stopped) copyTo(ctx context.Context, progress Progress, write func(contents) (Summary, error)) (Summary, error) {
	progress("checking the directory", 0, 0)
	log, info := logfiles.Open(s.Folder, s.IsReplica), js.StreamInfo{}
	meta, err := log.ReadMeta()
	if _, missing := os.Stat(s.Folder); errors.Is(missing, fs.ErrNotExist) {
		return Summary{}, s.explainAbsence()
	} else if err != nil {
		return Summary{}, err
	}
	if err := cmp.Or(json.Unmarshal(meta, &info.Config), natslog.CheckOpen(info.Config)); err != nil {
		return Summary{}, err
	}
	if flaws, err := log.CheckStopped(); err != nil {
		return Summary{}, err
	} else if len(flaws) > 0 && !s.IsReplica {
		return Summary{}, fmt.Errorf("the log is damaged: %v; start a store on this directory or on a copy, which keeps the intact messages", flaws[0])
	}
	h, prefix := headerOf(&info), []byte(layoutOf(info.Config).Log)
	h.First, h.Last = log.Span()
	if err := h.check(); err != nil {
		return Summary{}, err
	}
	return write(contents{h, func(visit func(record) error) error {
		return log.Walk(func(r logfiles.Record) error {
			if err := ctx.Err(); err != nil {
				return err
			}
			return visit(record{Sequence: r.Sequence, Time: r.Time, Subject: bytes.TrimPrefix(r.Subject, prefix), Header: r.Header, Message: r.Message})
		})
	}})
}

// explainAbsence does not call a directory empty in which the guard may have the only copy of the log.
func (s Stopped) explainAbsence() error {
	streams, stream := filepath.Split(s.Folder)
	name := strings.TrimPrefix(stream, natslog.StreamPrefix)
	if _, err := os.Stat(filepath.Join(streams, helperPrefix+name)); err == nil {
		return natslog.ErrRestoring
	}
	return fmt.Errorf("%w %q", natslog.ErrNoLog, name)
}
