package engine

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"github.com/halleycomet/halley/internal/store/natslog"
)

// scrubPeriod is the number of checks for each block that is read again. A round through 1 GiB takes about 22 minutes.
const scrubPeriod = 10

// errSuspect ends a server, so that its files can be examined while nothing changes them.
var errSuspect = errors.New("the files seem damaged")

// watcher looks for damage while the server runs.
type watcher struct {
	logs      *logSet
	checks    int
	recovered bool     // the server has been healthy
	found     []string // by the last check
}

// checkLogs returns errSuspect if the files seem damaged. settled says that the server has recovered, and will not shorten
// a log any more.
func (w *watcher) checkLogs(s *server.Server, settled bool) error {
	w.checks++
	missing := w.recordLogStarts(s)
	return w.judgeFindings(append(w.findFlaws(settled), missing), settled)
}

// judgeFindings returns errSuspect for what two checks in a row have found. Once may be NATS at work. A replica first gets
// the time to write again what a power failure has left unfinished. Findings may be nil.
func (w *watcher) judgeFindings(findings []error, settled bool) error {
	w.recovered = w.recovered || settled
	if w.logs.replica && !w.recovered {
		return nil
	}
	earlier := w.found
	w.found = nil
	for _, err := range findings {
		if err == nil || isShortage(err) {
			continue
		}
		if slices.Contains(earlier, err.Error()) {
			return fmt.Errorf("%w: %w", errSuspect, err)
		}
		w.found = append(w.found, err.Error())
	}
	return nil
}

// isShortage reports whether an error says nothing about the files. NATS writes on to those that it has open.
func isShortage(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.ENOMEM)
}

// findFlaws returns what is wrong with the logs, and notes the extent of those that are sound.
func (w *watcher) findFlaws(settled bool) (findings []error) {
	all, err := w.logs.list()
	if err != nil {
		return []error{err}
	}
	for _, log := range all {
		if w.checks%scrubPeriod == scrubPeriod-1 {
			findings = append(findings, log.Scrub())
		}
		switch flaws, unreadable := log.Check(); {
		case unreadable != nil:
			findings = append(findings, unreadable)
		case len(flaws) > 0:
			findings = append(findings, errors.New(flaws[0].String()))
		case settled:
			_ = log.NoteExtent() // NATS reports a disk that takes no writes
		}
	}
	return findings
}

// recordLogStarts tells the logs what the server has dropped on purpose. It fails if a log's whole folder is gone.
func (w *watcher) recordLogStarts(s *server.Server) error {
	streams, err := streamsOf(s)
	if err != nil {
		return err
	}
	all, err := w.logs.list()
	if err != nil {
		return err
	}
	for _, stream := range streams {
		if log := all[stream.Name]; log != nil {
			_ = log.NoteStart(stream.State.FirstSeq)
		} else if strings.HasPrefix(stream.Name, natslog.StreamPrefix) {
			return fmt.Errorf("%s lacks the folder %s", w.logs.dir, stream.Name)
		}
	}
	return nil
}

// recordLogEnds notes each record as it is confirmed. A lone node has nobody else to tell it that its newest ones are gone.
func recordLogEnds(conn *nats.Conn, logs *logSet) error {
	_, err := conn.Subscribe("halley.*.live.>", func(m *nats.Msg) {
		if m.Header.Get(natslog.BatchIDHeader) != "" && m.Header.Get(natslog.BatchCommitHeader) == "" {
			return // the last of its batch is about to follow
		}
		sequence, err := strconv.ParseUint(m.Header.Get(nats.JSSequence), 10, 64)
		if log := logs.find(m.Header.Get(nats.JSStream)); log != nil && err == nil {
			_ = log.NoteEnd(sequence) // the next check tries again
		}
	})
	return err
}
