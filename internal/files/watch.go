package files

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
)

// Watcher reloads files that are used together.
type Watcher struct {
	// fixed after construction
	paths    []string
	use      func(contents [][]byte) error
	onChange func(err error) // see OnChange
	onCheck  func()          // see OnCheck

	// owned by Load, then by Run
	current     [sha256.Size]byte // of what is in use
	lastError   string            // the error of the last check
	loggedError string            // the mistake that was logged

	reloads, failures atomic.Uint64
	failing           atomic.Bool
}

// NewWatcher names the files. use receives their contents in the order of the paths. It either uses all of
// them or returns why it cannot. It is never called concurrently.
func NewWatcher(use func(contents [][]byte) error, paths ...string) *Watcher {
	return &Watcher{paths: paths, use: use, onCheck: func() {}}
}

// OnChange sets a function that is called instead of logging: with nil after changed contents have
// been used, and with the error once if they cannot be. Call it before Run.
func (f *Watcher) OnChange(changed func(err error)) { f.onChange = changed }

// writingTime is how long an unusable file is taken to be half written.
const writingTime = time.Minute

// OnCheck sets a function that is called after each check, except while a file may be half written. Call it before Run.
func (f *Watcher) OnCheck(checked func()) { f.onCheck = checked }

// Load reads the files for the first time. Its error contains their names.
func (f *Watcher) Load() error {
	contents, err := f.readAll()
	if err != nil {
		return err
	}
	if err := f.use(contents); err != nil {
		return f.withPaths(err)
	}
	f.current = hashContents(contents)
	return nil
}

// Run checks the files after each period until ctx ends. It logs changes, and once when changed
// files cannot be used.
func (f *Watcher) Run(ctx context.Context, period time.Duration, log *zap.Logger) {
	tick := time.NewTicker(period)
	defer tick.Stop()
	usableAt := time.Now()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			f.reloadIfChanged(log)
			if f.lastError == "" {
				usableAt = time.Now()
			}
			if isSettled := f.lastError == "" || time.Since(usableAt) >= writingTime; isSettled {
				f.onCheck()
			}
		}
	}
}

// Counts returns how many changes have been used, and how many could not be.
func (f *Watcher) Counts() (reloads, failures uint64) { return f.reloads.Load(), f.failures.Load() }

// Failing reports whether a change could not be used, and the files have been neither repaired nor restored since.
func (f *Watcher) Failing() bool { return f.failing.Load() }

func (f *Watcher) reloadIfChanged(log *zap.Logger) {
	contents, err := f.readAll()
	if err == nil {
		sum := hashContents(contents)
		if sum == f.current {
			f.clearFailure()
			return
		}
		if err = f.use(contents); err == nil {
			f.current = sum
			f.clearFailure()
			f.reloads.Add(1)
			if f.onChange != nil {
				f.onChange(nil)
				return
			}
			log.Info("files reloaded", zap.Strings("files", f.paths))
			return
		}
		err = f.withPaths(err)
	}
	switch mistake := err.Error(); mistake {
	case f.loggedError:
	case f.lastError:
		f.loggedError = mistake
		f.failures.Add(1)
		f.failing.Store(true)
		if f.onChange != nil {
			f.onChange(err)
			return
		}
		log.Error("reload failed; keeping the previous contents of the files", zap.Error(err))
	default:
		f.lastError = mistake // perhaps they are being written
	}
}

func (f *Watcher) clearFailure() {
	f.lastError, f.loggedError = "", ""
	f.failing.Store(false)
}

func (f *Watcher) readAll() ([][]byte, error) {
	contents := make([][]byte, len(f.paths))
	var errs []error
	for i, path := range f.paths {
		var err error
		contents[i], err = Read(path)
		if err != nil {
			errs = append(errs, err)
		}
	}
	return contents, errors.Join(errs...)
}

func (f *Watcher) withPaths(err error) error {
	return fmt.Errorf("%s: %w", strings.Join(f.paths, ", "), err)
}

// hashContents also distinguishes contents that differ only in where one file ends and the next begins.
func hashContents(contents [][]byte) (sum [sha256.Size]byte) {
	h := sha256.New()
	for _, data := range contents {
		h.Write(binary.BigEndian.AppendUint64(nil, uint64(len(data))))
		h.Write(data)
	}
	h.Sum(sum[:0])
	return sum
}
