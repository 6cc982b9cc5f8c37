package engine

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/halleycomet/halley/internal/store/logfiles"
	"github.com/halleycomet/halley/internal/store/readwire"
)

// metaGroup is the folder of the Raft group that has no messages.
const metaGroup = "_meta_"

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

// blankExpired overwrites the expired records of the logs that are due.
func blankExpired(s *server.Server, logs *logSet, isDue func(*logfiles.Log) bool) error {
	all, err := logs.list() // This comes first, so that no log is cut by the start of one that it has replaced.
	maps.DeleteFunc(all, func(_ string, log *logfiles.Log) bool { return !isDue(log) })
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

// sweep removes what the directory has of a log beside that log's present messages.
func (e *Engine) sweep(s *server.Server, logs *logSet, request []byte) (swept readwire.Swept) {
	var q readwire.Sweep
	err := json.Unmarshal(request, &q)
	if err == nil {
		log := logs.find(q.Stream)
		err = cmp.Or(e.findFormerStreams(s, q), blankExpired(s, logs, func(other *logfiles.Log) bool { return other == log }))
		if err == nil && log != nil {
			err = log.RemoveIndex()
		}
	}
	if err == nil {
		swept.Damaged, err = e.removeDamagedFiles()
	}
	if err != nil {
		swept.Fault = err.Error()
	}
	return swept
}

// findFormerStreams fails until NATS has deleted the files of the streams that are gone, which it does in the background.
func (e *Engine) findFormerStreams(s *server.Server, q readwire.Sweep) error {
	streams, err := streamsOf(s)
	if err != nil {
		return err
	}
	isPresent := func(d server.StreamDetail) bool {
		return d.Name == q.Stream && d.RaftGroup == q.RaftGroup && d.State.FirstSeq >= q.First
	}
	if !slices.ContainsFunc(streams, isPresent) {
		return errors.New("it does not have the present log yet")
	}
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

// removeDamagedFiles keeps the reports, so that the alert lasts. Nobody can tell whose messages the other files have.
func (e *Engine) removeDamagedFiles() (hasRemoved bool, err error) {
	paths, err := fs.Glob(os.DirFS(e.cfg.Dir), damagedDir+"/*/*")
	for _, path := range paths {
		if filepath.Base(path) != reportFile {
			hasRemoved, err = true, errors.Join(err, os.RemoveAll(filepath.Join(e.cfg.Dir, path)))
		}
	}
	return hasRemoved, err
}
