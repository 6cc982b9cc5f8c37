package backup

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/store/logfiles"
	"github.com/halleycomet/halley/internal/store/natslog"
)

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
