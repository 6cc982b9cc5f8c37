package engine

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/halleycomet/halley/internal/store/logfiles"
	"github.com/halleycomet/halley/internal/store/natslog"
)

// NATS's folders within the directory.
const (
	natsDir    = "jetstream"
	streamsDir = natsDir + "/$G/streams"
	raftDir    = natsDir + "/$SYS/_js_"
)

var errNoSuchLog = errors.New("the node has no such log")

// logSet has the files of a node's logs, for one run of its server.
type logSet struct {
	dir     string
	replica bool

	mu       sync.Mutex
	byStream map[string]*logfiles.Log // guarded by mu
}

func newLogSet(cfg Config) *logSet {
	return &logSet{dir: filepath.Join(cfg.Dir, streamsDir), replica: len(cfg.Nodes) > 0}
}

// list returns the logs that the directory has now.
func (ls *logSet) list() (map[string]*logfiles.Log, error) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	entries, err := os.ReadDir(ls.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	found := map[string]*logfiles.Log{}
	for _, entry := range entries {
		name := entry.Name()
		if log := ls.byStream[name]; log != nil && !log.IsReplaced() {
			found[name] = log
		} else if entry.IsDir() && strings.HasPrefix(name, natslog.StreamPrefix) {
			found[name] = logfiles.Open(filepath.Join(ls.dir, name), ls.replica)
		}
	}
	ls.byStream = found
	return maps.Clone(found), nil
}

// find returns the log of a stream, or nil.
func (ls *logSet) find(stream string) *logfiles.Log {
	ls.mu.Lock()
	log := ls.byStream[stream]
	ls.mu.Unlock()
	if log != nil {
		return log
	}
	all, _ := ls.list() // the next check reports an error
	return all[stream]
}
