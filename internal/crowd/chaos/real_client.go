package chaos

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// realClient is a command of Config.SubscribeWith. It counts as one more client, of a kind of its own, which has received a
// message when the command prints it. The tool does not see its connection, so it is never hit or away.
type realClient struct {
	process *process

	// These belong to the goroutine that calls Write, until the command has exited.
	counted     client
	partialLine []byte
	heardAt     time.Duration // This is when it last printed a message that was newer than all before.

	probes listener
	top    atomic.Int64 // This is counted.got.Top, for other goroutines.
}

const (
	// maxLine bounds the memory for a command that prints no line breaks. A longer line counts as several.
	maxLine = 16 << 20
	// cleanupTime is how long a real client has between SIGTERM and SIGKILL, for example to remove a browser's profile.
	cleanupTime = 5 * time.Second
)

// imitatedKinds returns how many of the tally's kinds come before those of the real clients.
func (r *run) imitatedKinds() int { return len(r.tally.kinds) - len(r.cfg.SubscribeWith) }

// startRealClients starts the commands. The caller must call stopRealClients, also after an error.
func (r *run) startRealClients() (err error) {
	for i, command := range r.cfg.SubscribeWith {
		c := &realClient{counted: client{run: r, kind: r.imitatedKinds() + i, room: r.rooms[0], everConnected: true}}
		if c.process, err = startProcess(command, c, cleanupTime); err != nil {
			return fmt.Errorf("--subscribe-with: %w", err)
		}
		r.realClients = append(r.realClients, c)
	}
	return nil
}

// stopRealClients ends the commands, and waits for that. A second call does nothing.
func (r *run) stopRealClients() {
	var all sync.WaitGroup
	for _, c := range r.realClients {
		all.Go(func() {
			if c.hasExited() {
				c.process.runsFor(time.Second) // Its last lines may still be in the pipe, and terminate would drop them.
			}
			c.process.terminate(cleanupTime)
		})
	}
	all.Wait()
}

// Write takes the command's standard output.
func (c *realClient) Write(p []byte) (int, error) {
	for part := range bytes.Lines(p) {
		c.partialLine = append(c.partialLine, part...)
		if bytes.HasSuffix(part, []byte("\n")) || len(c.partialLine) >= maxLine {
			c.countLine(c.partialLine)
			c.partialLine = c.partialLine[:0]
		}
	}
	return len(p), nil
}

func (c *realClient) countLine(line []byte) {
	r := c.counted.run
	r.trial.noteProbes(&c.probes, line)
	r.countEachOnce(&c.counted, line, r.now())
	if top := c.counted.got.Top; c.top.Swap(top) < top {
		c.heardAt = r.now()
	}
}

// hasExited does not wait for the children that keep the command's output open.
func (c *realClient) hasExited() bool {
	return errors.Is(c.process.shell.Signal(syscall.Signal(0)), os.ErrProcessDone)
}

// isDeaf reports whether the client has printed none of the messages that were due in the last second before end.
func (c *realClient) isDeaf(end time.Duration) bool {
	return end-c.counted.room.dueAt(c.top.Load()) > stalledAfter
}

// awaitsRealClient reports whether one that is deaf may still catch up, or one lacks the last message, which is not late yet.
func (r *run) awaitsRealClient(end time.Duration) bool {
	return slices.ContainsFunc(r.realClients, func(c *realClient) bool {
		expectsLastMessage := c.top.Load() < c.counted.room.Published.Load() && r.now() < end+r.cfg.Late
		return (expectsLastMessage || c.isDeaf(end)) && !c.hasExited()
	})
}

// judgeRealClients stops the commands, and reports those that had exited or were deaf when publishing ended.
func (r *run) judgeRealClients(report *Report, end time.Duration) {
	var hadExited []bool
	for _, c := range r.realClients {
		hadExited = append(hadExited, c.hasExited())
	}
	stoppedAt := r.now()
	r.stopRealClients()
	for i, c := range r.realClients {
		result := &report.RealClients[i]
		if hadExited[i] {
			result.Failure = fmt.Sprintf("exited before the end of the run (%v)", c.process.state)
		}
		hasOtherCause := result.Failure != "" || report.CommandError != ""
		if !hasOtherCause && c.isDeaf(end) {
			result.Failure = c.explainDeafness(stoppedAt)
		}
		if result.Failure == "" {
			continue
		}
		for _, line := range c.process.lastOutput() {
			result.Output = append(result.Output, r.withoutSecrets(r.cfg.Fields.Hide(line)))
		}
	}
}

// explainDeafness blames the client alone only if another client has received the last message.
func (c *realClient) explainDeafness(stoppedAt time.Duration) string {
	r := c.counted.run
	what := "printed no message that was due after " + formatMillis(toMillis(r.tally.sinceStart(c.counted.nextDue())))
	isStillPrinting := c.heardAt > 0 && stoppedAt-c.heardAt < stalledAfter
	switch {
	case isStillPrinting:
		return what + "; it was still printing older ones when --grace ended, so lower --rate"
	case r.awaitsLastLines():
		return what + "; either it does not subscribe again after a handshake, or the service or the command of --publish-with had stopped delivering"
	}
	return what + "; check that it subscribes again, and restores its state, after each handshake"
}
