//go:build e2e && full

package audit

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/storetest"
)

// interruption starts the command of an erasure and disturbs that. It returns the command when all nodes have been started again.
type interruption func(start func() *proc.Process) *proc.Process

// moment is a step of an erasure at a node. Its watch is called before the command starts, and returns the test for that step.
type moment struct {
	name  string
	watch func(n *server) (hasCome func() bool)
	// longestDelay spreads the kills over the step.
	longestDelay time.Duration
}

func (s *server) blocksDir() string {
	return filepath.Join(s.dir, "jetstream/$G/streams/halley-default/msgs")
}

// pickOldBlock returns a block that only an erasure writes to. The nodes do not number their blocks alike.
func (e *eraser) pickOldBlock(n *server) string {
	blocks := storetest.FilesWith(n.blocksDir(), `"padding"`) // They are in their order, since all numbers have one digit.
	if len(blocks) <= oldBlocks {
		e.t.Fatalf("only %q have old messages, want more than %d blocks", blocks, oldBlocks)
	}
	return pick(e.random, blocks[:oldBlocks])
}

func killAll(nodes []*server) {
	for _, n := range nodes {
		n.process.Signal(syscall.SIGKILL)
	}
	for _, n := range nodes {
		n.kill() // This waits for its end.
	}
}

func startAll(nodes []*server) {
	for _, n := range nodes {
		n.start()
	}
}

// drawInterruptions returns one for each erasure: a kill of the command, a kill of nodes, and a power failure, in any order.
func (e *eraser) drawInterruptions() []interruption {
	moments := []moment{
		{"an overwrite", e.watchBlock, 5 * time.Millisecond},
		{"the restart of NATS", e.watchConnection, 300 * time.Millisecond},
		{"the first steps", func(*server) func() bool { return func() bool { return true } }, time.Second},
	}
	// The first steps are the least delicate, so they get the fewest kills.
	moments = append(moments, moments[:2]...)
	watched := pick(e.random, e.nodes)
	victims := pick(e.random, [][]*server{{watched}, {watched}, {pick(e.random, e.nodes)}, e.nodes})
	all := []interruption{
		e.interruptAt(pick(e.random, moments), pick(e.random, e.nodes), "the command", (*proc.Process).Kill),
		e.interruptAt(pick(e.random, moments), watched, fmt.Sprint(victims), func(*proc.Process) { killAll(victims); startAll(victims) }),
		e.cutPower,
	}
	e.random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

func (e *eraser) interruptAt(m moment, watched *server, victim string, kill func(command *proc.Process)) interruption {
	return func(start func() *proc.Process) *proc.Process {
		hasCome, delay := m.watch(watched), time.Duration(e.random.Int64N(int64(m.longestDelay)))
		command := start()
		e.awaitStep(m.name+" at "+watched.name, command, hasCome)
		time.Sleep(delay) // the fault's own time
		kill(command)
		e.t.Logf("killed %s, %v into %s at %s", victim, delay.Round(time.Millisecond), m.name, watched)
		return command
	}
}

// awaitStep looks more often than [proc.Until], because a step may last only milliseconds.
func (e *eraser) awaitStep(what string, command *proc.Process, hasCome func() bool) {
	for pace, end := time.Tick(time.Millisecond), time.Now().Add(*patience); ; <-pace {
		isOver := command.Ended() || time.Now().After(end)
		if hasCome() {
			return
		} else if isOver {
			e.t.Fatalf("the erasure has not come to %s; the command says: %s", what, command.Log())
		}
	}
}

func (e *eraser) watchBlock(n *server) (hasChanged func() bool) {
	block := e.pickOldBlock(n)
	before, err := os.Stat(block)
	if err != nil {
		e.t.Fatal(err)
	}
	return func() bool {
		now, err := os.Stat(block)
		return err == nil && !now.ModTime().Equal(before.ModTime())
	}
}

func (e *eraser) watchConnection(n *server) (isClosed func() bool) {
	conn := e.connect(n)
	e.t.Cleanup(conn.Close)
	return conn.IsClosed
}

// awaitFirstSyncs returns when a node has synced all its blocks, as it does once after each start. It then notes the end of the oldest
// block, which is the second number in its file halley-extent.
func (e *eraser) awaitFirstSyncs(n *server) {
	proc.Until(e.t, *patience, n.name+" has synced its blocks", func() error {
		extent, err := os.ReadFile(filepath.Join(n.blocksDir(), "..", "halley-extent"))
		if len(extent) < 16 || bytes.Equal(extent[8:16], make([]byte, 8)) {
			return cmp.Or(err, errors.New("it has not noted its oldest block"))
		}
		return nil
	})
}

// cutPower kills all nodes at once, when one of them is about to sync a block that it has overwritten. Of that block, the disk then
// has any mixture of old and new sectors.
func (e *eraser) cutPower(start func() *proc.Process) *proc.Process {
	const sector, syncs = 512, "fsync,fdatasync"
	n, random := pick(e.random, e.nodes), rand.New(rand.NewPCG(e.random.Uint64(), 0))
	block := e.pickOldBlock(n)
	e.awaitFirstSyncs(n)
	old, unreadable := os.ReadFile(block)
	strace := proc.Start(e.t, proc.Spec{Name: "strace", Path: "strace", Args: []string{
		"-f", "-o", os.DevNull, "-p", fmt.Sprint(n.process.PID()), "-P", block, "-e", "trace=" + syncs, "-e", "inject=" + syncs + ":signal=KILL",
	}})
	proc.Until(e.t, *patience, "strace has attached", func() error {
		if said := strace.Log(); !strings.Contains(said, "attached") {
			return fmt.Errorf("it says %q", said)
		}
		return nil
	})
	command := start()
	e.awaitStep("a sync of "+block, command, n.process.Ended)
	killAll(e.nodes)

	torn, err := os.ReadFile(block)
	if err := cmp.Or(unreadable, err); err != nil || len(torn) != len(old) {
		e.t.Fatalf("%s has had %d bytes, and now has %d: %v", block, len(old), len(torn), err)
	}
	written, lost := 0, 0
	for from := 0; from < len(old); from += sector {
		to := min(from+sector, len(old))
		if bytes.Equal(old[from:to], torn[from:to]) {
			continue
		}
		if written++; random.IntN(2) == 0 {
			copy(torn[from:to], old[from:to])
			lost++
		}
	}
	if err := os.WriteFile(block, torn, 0o600); err != nil || lost == 0 {
		e.t.Fatalf("%s is not torn, with %d sectors overwritten: %v", block, written, err)
	}
	e.t.Logf("the power failed, and %d of %d overwritten sectors were lost in %s of %s", lost, written, filepath.Base(block), n)
	startAll(e.nodes)
	return command
}
