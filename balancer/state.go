package balancer

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/sessions"
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/files"
	"github.com/halleycomet/halley/internal/sleep"
)

// stateLine is one line of JSON from a balancer to its successor. The first that has orders ends the backlog.
type stateLine struct {
	Sessions []sessions.Entry   `json:"sessions,omitempty"`
	Orders   *fleet.DrainOrders `json:"orders,omitempty"`
}

const sessionsPerLine = 1000

// writeBacklog writes what a balancer knows at one moment. State files have this form too, so it must stay readable.
func writeBacklog(out *json.Encoder, known []sessions.Entry, orders fleet.DrainOrders) error {
	for sessions := range slices.Chunk(known, sessionsPerLine) {
		if err := out.Encode(stateLine{Sessions: sessions}); err != nil {
			return err
		}
	}
	return out.Encode(stateLine{Orders: &orders})
}

// WriteState writes the drains and the learnt sessions for the [Balancer.ReadState] of a balancer that takes over. It
// goes on with those that are added, until ctx ends or a write fails. Let it run until this balancer has stopped
// serving. Only the latest call gets the sessions that are added.
func (b *Balancer) WriteState(ctx context.Context, w io.Writer) error {
	known, added, stop := b.stickTable.Follow()
	defer stop()
	out := json.NewEncoder(w)
	err := writeBacklog(out, known, b.fleet.Orders())
	tick := time.NewTicker(handOverTick)
	defer tick.Stop()
	for last := false; err == nil && !last; {
		var line stateLine
		select {
		case s := <-added:
			line.Sessions = append(line.Sessions, s)
		case <-tick.C:
			line.Orders = new(b.fleet.Orders())
		case <-ctx.Done():
			line.Orders, last = new(b.fleet.Orders()), len(added) == 0
		}
		err = out.Encode(line)
	}
	return err
}

// ReadState takes over what [Balancer.WriteState] writes, until r ends. It calls caughtUp once, when it has all that
// the other balancer knew at the beginning.
func (b *Balancer) ReadState(r io.Reader, caughtUp func()) error {
	defer b.stateFile.markOutdated() // The other balancer may have written the file until now.
	lines := bufio.NewScanner(r)
	lines.Buffer(nil, cluster.MaxMessage)
	for behind := true; lines.Scan(); {
		var line stateLine
		if err := json.Unmarshal(lines.Bytes(), &line); err != nil {
			return fmt.Errorf("balancer: read state: %w", err)
		}
		for _, s := range line.Sessions {
			if s.Comet.Valid() {
				b.stickTable.Learn(s.ClientID, s.Comet)
			}
		}
		if line.Orders == nil {
			continue
		}
		if err := b.fleet.MergeOrders(*line.Orders); err != nil {
			return fmt.Errorf("balancer: read state: %w", err)
		}
		if behind {
			behind = false
			caughtUp()
		}
	}
	return lines.Err()
}

// The state file carries drains and learnt sessions across a restart. It has a line with a stateHeader, and then the
// backlog of a handover. Undrains are saved too, and all orders keep their stamps, so the later order wins when the
// balancer meets its peers again. Sessions are in the file only from a stop until the next start, so a crash brings
// back no outdated ones. If the file cannot be read or written, the balancer logs that and serves anyway.
// The header has a version. During a handover, only the process that serves writes the file.

const (
	stateVersion = 1
	// saveInterval is how soon the orders of other balancers are saved, and how often a failed write is repeated.
	saveInterval = time.Second
)

type stateHeader struct {
	Version int `json:"version"`
}

// stateFile is what a balancer knows of its state file.
type stateFile struct {
	mu sync.Mutex // held during a write, so that older orders never replace newer ones
	// Guarded by mu.
	path      string                      // empty unless KeepDrains is running
	saved     map[string]fleet.DrainOrder // nil if the file's contents are unknown
	isFailing bool
}

func (f *stateFile) setPath(path string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.path = path
}

func (f *stateFile) markOutdated() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.saved = nil
}

// LoadState takes over the drains and learnt sessions in a state file, if it exists.
func (b *Balancer) LoadState(path string) {
	if err := b.readStateFile(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		b.log.Warn("cannot read the state file; drains and learned sessions may be missing", zap.String("file", path), zap.Error(err))
	}
}

func (b *Balancer) readStateFile(path string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	first, backlog, _ := bytes.Cut(text, []byte{'\n'})
	var header stateHeader
	if err = json.Unmarshal(first, &header); err != nil {
		return err
	}
	if header.Version != stateVersion {
		return fmt.Errorf("it has version %d, but this release reads version %d", header.Version, stateVersion)
	}
	isWhole := false
	if err = b.ReadState(bytes.NewReader(backlog), func() { isWhole = true }); err == nil && !isWhole {
		return errors.New("it is truncated")
	}
	return err
}

// KeepDrains writes the drains to a state file at once, and at each change until ctx ends. Meanwhile, [Balancer.Drain]
// and [Balancer.Undrain] return only after that write, and with [ErrNotSaved] if it fails.
func (b *Balancer) KeepDrains(ctx context.Context, path string) {
	b.stateFile.setPath(path)
	defer b.stateFile.setPath("")
	for isRunning := true; isRunning; isRunning = sleep.For(ctx, saveInterval) {
		_ = b.saveChangedDrains() // A failure is logged, and the next turn tries again.
	}
}

func (b *Balancer) saveChangedDrains() error {
	f := &b.stateFile
	f.mu.Lock()
	defer f.mu.Unlock()
	orders := b.fleet.Orders()
	if isCurrent := f.saved != nil && maps.Equal(f.saved, orders.Comets); isCurrent || f.path == "" {
		return nil
	}
	err := writeStateFile(f.path, nil, orders)
	if err == nil {
		f.saved = orders.Comets
	} else if !f.isFailing {
		b.logUnsavedState(f.path, err)
	}
	f.isFailing = err != nil
	return err
}

// SaveState writes the drains and the learnt sessions to a state file. Call it when the balancer has stopped serving,
// and [Balancer.KeepDrains] has returned.
func (b *Balancer) SaveState(path string) {
	if err := writeStateFile(path, b.stickTable.Sessions(), b.fleet.Orders()); err != nil {
		b.logUnsavedState(path, err)
	}
}

func (b *Balancer) logUnsavedState(path string, err error) {
	b.log.Warn("cannot write the state file; a restart may undo drains and undrains", zap.String("file", path), zap.Error(err))
}

func writeStateFile(path string, known []sessions.Entry, orders fleet.DrainOrders) error {
	var text bytes.Buffer
	out := json.NewEncoder(&text)
	if err := errors.Join(out.Encode(stateHeader{stateVersion}), writeBacklog(out, known, orders)); err != nil {
		return err
	}
	return files.Replace(path, text.Bytes(), files.ReplaceOptions{})
}
