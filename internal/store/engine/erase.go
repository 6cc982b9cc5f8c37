package engine

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/sleep"
	"github.com/halleycomet/halley/internal/store/logfiles"
	"github.com/halleycomet/halley/internal/store/natslog"
	"github.com/halleycomet/halley/internal/store/pack"
)

const (
	// metaGroup is the folder of the Raft group that has no messages.
	metaGroup = "_meta_"
	// handoverTime is how long a former leader still serves, so that the comets find the new one before they lose this node.
	handoverTime = 1500 * time.Millisecond
	// peerPatience is how long a node waits for the other two before it gives an erasure up.
	peerPatience = 15 * time.Second
)

var (
	// errErasing ends a server, which has erased messages in its memory and could write them again.
	errErasing = errors.New("the node erases messages")
	errBehind  = errors.New("it does not have the present log yet")
)

// erasure is the work for one request. Only Run changes it once it is queued, and only until it has ended.
type erasure struct {
	natslog.Erasure
	jumps     natslog.Jumps
	raftGroup string // empty on a single node
	log       *logfiles.Log
	remaining []int // the blocks that can be overwritten only while NATS is stopped

	result   natslog.Erased
	hasEnded atomic.Bool
}

// answerErasure queues an erasure, or says how far it has come.
func (e *Engine) answerErasure(s *server.Server, logs *logSet, request []byte) natslog.Erased {
	var q natslog.Erasure
	err := json.Unmarshal(request, &q)
	switch last := e.lastErasure.Load(); {
	case err != nil || q.ID == "":
		err = cmp.Or(err, errors.New("it is newer than this command, so erase the messages with the node's own release"))
	case last != nil && !last.hasEnded.Load(): // The work for a command that was killed is finished first, too.
	case last != nil && last.ID == q.ID && (last.result.Fault != "" || faultOf(s) == ""):
		return last.result
	case faultOf(s) != "": // The next node must not stop before this one has caught up.
		err = errBehind
	default:
		job := &erasure{Erasure: q}
		if err = e.prepareErasure(s, logs, job); err == nil && e.lastErasure.CompareAndSwap(last, job) {
			e.erasures <- job
		}
	}
	return natslog.Erased{CanOverwrite: true, Fault: faultText(err)}
}

func faultText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// prepareErasure fails for reasons that pass.
func (e *Engine) prepareErasure(s *server.Server, logs *logSet, job *erasure) error {
	all, unlisted := logs.list()
	streams, err := streamsOf(s)
	if err := cmp.Or(unlisted, err); err != nil {
		return err
	}
	i := slices.IndexFunc(streams, func(d server.StreamDetail) bool {
		return d.Name == job.Stream && d.State.FirstSeq >= job.First && d.State.LastSeq >= job.UpTo
	})
	if job.log = all[job.Stream]; i < 0 || job.log == nil {
		return errBehind
	}
	if _, err := job.log.Check(); err != nil {
		return err
	} else if _, last := job.log.Span(); job.First <= job.UpTo && last < job.UpTo { // A replica writes its blocks a little later.
		return errBehind
	}
	if job.raftGroup = streams[i].RaftGroup; job.raftGroup != "" && job.RaftIndex == 0 {
		groups := s.Raftz(&server.RaftzOptions{AccountFilter: server.DEFAULT_GLOBAL_ACCOUNT, GroupFilter: job.raftGroup})
		if job.RaftIndex = (*groups)[server.DEFAULT_GLOBAL_ACCOUNT][job.raftGroup].Committed; job.RaftIndex == 0 {
			return errBehind
		}
	}
	job.jumps, err = natslog.ParseJumps(js.StreamConfig{Metadata: job.Metadata})
	return cmp.Or(err, e.findFormerStreams(streams))
}

// findFormerStreams fails until NATS has deleted the files of the streams that are gone, which it does in the background.
func (e *Engine) findFormerStreams(streams []server.StreamDetail) error {
	for _, dir := range []string{streamsDir, raftDir} {
		folders, _ := os.ReadDir(filepath.Join(e.cfg.Dir, dir)) // A lone node has no Raft groups.
		for _, folder := range folders {
			name := folder.Name()
			isInUse := name == metaGroup || slices.ContainsFunc(streams, func(d server.StreamDetail) bool { return d.Name == name || d.RaftGroup == name })
			if !isInUse && folder.IsDir() && (dir == raftDir || strings.HasPrefix(name, ".")) {
				return fmt.Errorf("it still has the folder %s of a deleted stream", filepath.Join(e.cfg.Dir, dir, name))
			}
		}
	}
	return nil
}

// selector ignores the messages that have come after the command began. Expired ones are blank by now.
func (job *erasure) selector(m *natslog.Matcher) logfiles.Selector {
	return func(place pack.Place, entry pack.Entry) bool {
		sequence, _ := place.Split()
		return sequence <= job.UpTo && m.Matches(job.jumps.PositionAt(place), entry)
	}
}

// eraseWhileServing ends the erasure, or reports that the server must stop for [Engine.eraseWhileStopped].
func (e *Engine) eraseWhileServing(ctx context.Context, n instance, logs *logSet, job *erasure) (mustStop bool) {
	if job.log != logs.find(job.Stream) {
		e.endErasure(job, errors.New("it has restarted meanwhile"))
		return false
	}
	m := job.Selection.NewMatcher()
	err := job.log.BlankBefore(job.First)
	if err == nil {
		job.remaining, err = job.log.EraseWhileServing(ctx, job.selector(m))
	}
	job.result.Tally, mustStop = m.Tally, len(job.remaining) > 0 || job.log.IsErasing()
	if err == nil && job.raftGroup != "" && !mustStop {
		mustStop, err = logfiles.HasRaftEntries(filepath.Join(e.cfg.Dir, raftDir, job.raftGroup), job.RaftIndex)
	}
	switch {
	case err != nil:
	case !mustStop:
		err = job.log.RemoveIndex() // It may have the channels of expired messages.
	case job.raftGroup != "":
		err = e.handOver(ctx, n, job.Stream)
	}
	if job.result.HasRestarted = mustStop && err == nil; !job.result.HasRestarted {
		e.endErasure(job, err)
	}
	return job.result.HasRestarted
}

// handOver returns when the other two nodes can go on without this one.
func (e *Engine) handOver(ctx context.Context, n instance, stream string) error {
	if n.server.JetStreamIsStreamLeader(server.DEFAULT_GLOBAL_ACCOUNT, stream) {
		if err := n.server.JetStreamStepdownStream(server.DEFAULT_GLOBAL_ACCOUNT, stream); err != nil {
			return err
		}
		sleep.For(ctx, handoverTime)
	}
	for began := time.Now(); ; {
		err := e.checkPeers(ctx, n.conn)
		if err == nil || time.Since(began) > peerPatience || !sleep.For(ctx, checkPeriod/4) {
			return err
		}
	}
}

// eraseWhileStopped takes a time that does not depend on the size of the log. The next start does if NATS has to rebuild its index,
// as it must after a change of the last record or of a subject.
func (e *Engine) eraseWhileStopped(job *erasure) {
	err := job.log.EraseRemaining(job.remaining, job.selector(job.Selection.NewMatcher())) // These messages have been counted.
	if err == nil && job.raftGroup != "" {
		err = logfiles.BlankRaftEntries(filepath.Join(e.cfg.Dir, raftDir, job.raftGroup))
	}
	e.endErasure(job, err)
}

func (e *Engine) endErasure(job *erasure, err error) {
	if err == nil {
		job.result.Damaged, err = e.removeDamagedFiles()
	}
	job.result.CanOverwrite, job.result.HasEnded, job.result.RaftIndex, job.result.Fault = true, true, job.RaftIndex, faultText(err)
	job.Selection = natslog.Selection{}
	job.hasEnded.Store(true)
}

// removeDamagedFiles keeps the reports, so that the alert lasts. Nobody can tell whose messages the other files have.
func (e *Engine) removeDamagedFiles() (hasRemoved bool, err error) {
	paths, err := fs.Glob(os.DirFS(e.cfg.Dir), damagedDir+"/*/*")
	for _, path := range paths {
		if path = filepath.Join(e.cfg.Dir, path); filepath.Base(path) != reportFile {
			hasRemoved, err = true, errors.Join(err, logfiles.RemoveAll(path))
		}
	}
	return hasRemoved, err
}

// streamsOf returns what a server says about its streams.
func streamsOf(s *server.Server) (streams []server.StreamDetail, err error) {
	info, err := s.Jsz(&server.JSzOptions{Accounts: true, Streams: true, RaftGroups: true})
	if err != nil {
		return nil, err
	}
	for _, account := range info.AccountDetails {
		streams = append(streams, account.Streams...)
	}
	return streams, nil
}

// blankExpired overwrites the expired records of the logs that have had them for long.
func blankExpired(s *server.Server, logs *logSet) error {
	all, err := logs.list() // This comes first, so that no log is cut by the start of one that it has replaced.
	maps.DeleteFunc(all, func(_ string, log *logfiles.Log) bool { return !log.HasLongExpired() })
	if err != nil || len(all) == 0 {
		return err
	}
	streams, err := streamsOf(s)
	for _, stream := range streams {
		if log := all[stream.Name]; log != nil {
			err = errors.Join(err, log.BlankBefore(stream.State.FirstSeq))
		}
	}
	return err
}
