package engine

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
)

// scrubPeriod is the number of checks for each block that is read again. A round through 1 GiB takes about 22 minutes.
const scrubPeriod = 10

// errSuspect ends a server, so that its files can be examined while nothing changes them.
var errSuspect = errors.New("the files seem damaged")

// watcher looks for damage while the server runs.
type watcher struct {
	logs    *logSet
	checks  int
	suspect bool // the last check has found something
}

// checkLogs returns errSuspect when it finds something twice in a row. Once may be NATS at work. settled says that the
// server has recovered, and will not shorten a log any more.
func (w *watcher) checkLogs(s *server.Server, settled bool) error {
	w.checks++
	err := errors.Join(w.noteStarts(s), w.findFlaws(settled))
	if err != nil && w.suspect {
		return fmt.Errorf("%w: %w", errSuspect, err)
	}
	w.suspect = err != nil
	return nil
}

// findFlaws returns what is wrong with the logs, and notes the extent of those that are sound.
func (w *watcher) findFlaws(settled bool) error {
	all, err := w.logs.list()
	for _, log := range all {
		if w.checks%scrubPeriod == scrubPeriod-1 {
			err = errors.Join(err, log.Scrub())
		}
		switch flaws, unreadable := log.Check(); {
		case unreadable != nil:
			err = errors.Join(err, unreadable)
		case len(flaws) > 0:
			err = errors.Join(err, errors.New(flaws[0].String()))
		case settled:
			_ = log.NoteExtent() // NATS reports a disk that takes no writes
		}
	}
	return err
}

// noteStarts tells the logs what the server has dropped on purpose. It fails if a log's whole folder is gone.
func (w *watcher) noteStarts(s *server.Server) error {
	info, err := s.Jsz(&server.JSzOptions{Accounts: true, Streams: true})
	if err != nil {
		return err
	}
	for _, account := range info.AccountDetails {
		for _, stream := range account.Streams {
			if log := w.logs.find(stream.Name); log != nil {
				_ = log.NoteStart(stream.State.FirstSeq)
			} else if strings.HasPrefix(stream.Name, streamPrefix) {
				return fmt.Errorf("%s lacks the folder %s", w.logs.dir, stream.Name)
			}
		}
	}
	return nil
}

// noteEnds notes each record as it is confirmed. A lone node has nobody else to tell it that its newest ones are gone.
func noteEnds(conn *nats.Conn, logs *logSet) error {
	_, err := conn.Subscribe("halley.*.live.>", func(m *nats.Msg) {
		sequence, err := strconv.ParseUint(m.Header.Get(nats.JSSequence), 10, 64)
		if log := logs.find(m.Header.Get(nats.JSStream)); log != nil && err == nil {
			_ = log.NoteEnd(sequence) // the next check tries again
		}
	})
	return err
}
