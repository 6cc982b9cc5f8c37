package logfiles

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
)

// Log is the folder of one stream.
type Log struct {
	dir, stream string
	replica     bool
	created     string // by meta.inf, or empty if that could not be read
	extent      extentFile
	scanned     atomic.Pointer[blocks]

	hasLostSubjects bool // NATS's index has the subjects of erased records; only the goroutine that erases uses it

	blanking   sync.Mutex // held while expired records are overwritten; it precedes mu
	mu         sync.Mutex // held during a scan
	scrubbed   int        // the number of the block that Scrub has read last; guarded by mu
	unreadable int        // the number of the block at which the last scan failed; guarded by mu
}

// blocks are those of a log, in order. The list does not change.
type blocks []*block

// lastSequence returns the highest sequence number, or 0.
func (bs blocks) lastSequence() (end uint64) {
	for _, b := range bs {
		end = max(end, b.last)
	}
	return end
}

// oldest returns the first block that has messages, or nil.
func (bs blocks) oldest() *block {
	for _, b := range bs {
		if len(b.chunks) > 0 {
			return b
		}
	}
	return nil
}

// Open returns the log in a folder, whose blocks it has not read yet. NATS does not sync each write to the blocks of a
// replica, since it can repeat them from its Raft log.
func Open(dir string, replica bool) *Log {
	l := &Log{dir: dir, stream: filepath.Base(dir), replica: replica}
	l.extent.load(filepath.Join(dir, extentName))
	l.scanned.Store(&blocks{})
	l.created = l.readCreated()
	return l
}

// IsReplaced reports whether the folder now has another stream, as after a restore. What is known of this one would make
// that look damaged.
func (l *Log) IsReplaced() bool {
	created := l.readCreated()
	return created != "" && created != l.created
}

func (l *Log) readCreated() string {
	var meta struct{ Created string }
	text, _ := os.ReadFile(filepath.Join(l.dir, metaName))
	_ = json.Unmarshal(text, &meta) // NATS itself reports that
	return meta.Created
}

func (l *Log) blockPath(number int) string {
	return filepath.Join(l.dir, "msgs", strconv.Itoa(number)+".blk")
}

func (l *Log) indexPath() string { return filepath.Join(l.dir, "msgs", "index.db") }

// noBlock is a number that no block has.
const noBlock = 0

// scan reads what has changed in the folder, and the whole of one block in any case.
func (l *Log) scan(again int) (blocks, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	numbers, err := l.listBlocks()
	if err != nil {
		return nil, err
	}
	earlier := map[int]*block{}
	for _, b := range *l.scanned.Load() {
		earlier[b.number] = b
	}
	delete(earlier, again)
	delete(earlier, l.unreadable)
	var all blocks
	var buffer []byte
	for _, number := range numbers {
		b, err := l.scanBlock(number, earlier[number], &buffer)
		if errors.Is(err, fs.ErrNotExist) {
			continue // it has just expired
		} else if err != nil {
			l.unreadable = number
			return nil, err
		}
		all = append(all, b)
	}
	l.unreadable = noBlock
	l.scanned.Store(&all)
	return all, nil
}

func (l *Log) listBlocks() (numbers []int, err error) {
	entries, err := os.ReadDir(filepath.Join(l.dir, "msgs"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, entry := range entries {
		name, isBlock := strings.CutSuffix(entry.Name(), ".blk")
		if number, err := strconv.Atoi(name); isBlock && err == nil {
			numbers = append(numbers, number)
		}
	}
	slices.Sort(numbers)
	return slices.Compact(numbers), nil
}

// Scrub reads one block again, each in its turn. [Log.Check] then knows of damage that changed neither its size nor its time.
func (l *Log) Scrub() error {
	all := *l.scanned.Load()
	if len(all) == 0 {
		return nil
	}
	l.mu.Lock()
	next := all[max(0, slices.IndexFunc(all, func(b *block) bool { return b.number > l.scrubbed }))].number
	l.scrubbed = next
	l.mu.Unlock()
	_, err := l.scan(next)
	return err
}
