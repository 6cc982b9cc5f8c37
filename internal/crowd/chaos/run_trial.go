package chaos

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/halleycomet/halley/internal/crowd"
)

// trial is the messages that pass through the commands before the run's clock starts, the probes. They count in no figure.
type trial struct {
	marks      *crowd.Marks
	imitations listener // It is enough that one of them receives a probe.
}

// listener is what a real client, or the imitations together, have received of the probes.
type listener struct {
	latest atomic.Int64 // This is the number of a probe, from 1.
	inARow int          // So many have arrived in time. It belongs to tryCommands.
}

// isReady takes two probes, because the first may just have filled a buffer.
func (l *listener) isReady() bool  { return l.inARow >= 2 }
func (l *listener) hasHeard() bool { return l.latest.Load() > 0 }

// noteProbes is called with each text that a listener receives, from any goroutine.
func (t *trial) noteProbes(l *listener, text []byte) {
	for m := range t.marks.All(text) {
		for old := l.latest.Load(); old < m.Seq; old = l.latest.Load() {
			l.latest.CompareAndSwap(old, m.Seq)
		}
	}
}

func (r *run) listeners() (all []*listener) {
	if r.cfg.Clients > 0 {
		all = append(all, &r.trial.imitations)
	}
	for _, c := range r.realClients {
		all = append(all, &c.probes)
	}
	return all
}

// promptTime is how long a probe may take once the commands have started.
func (r *run) promptTime() time.Duration { return max(r.cfg.Late, time.Second) }

// tryCommands waits until all commands have started and pass on single lines, so that neither a start nor a buffer counts as
// silence. If that fails, it puts the cause into the report.
func (r *run) tryCommands(ctx context.Context, report *Report) (isReady bool) {
	c := r.command
	r.logf("waiting for a first message through the command")
	defer context.AfterFunc(ctx, c.kill)()
	limit := time.AfterFunc(r.cfg.commandStart, c.kill)
	defer limit.Stop()
	unready := r.listeners()
	for seq := int64(1); !c.hasExited(); seq++ {
		if slices.ContainsFunc(r.realClients, (*realClient).hasExited) {
			return false // judgeRealClients names it.
		}
		r.sendProbe(seq, unready)
		unready = slices.DeleteFunc(unready, (*listener).isReady)
		if len(unready) == 0 {
			return true
		}
	}
	if hasTimedOut := !limit.Stop(); hasTimedOut {
		r.explainTrial(report)
	} else {
		report.CommandError = r.errorText(c.exitedEarly())
	}
	return false
}

// sendProbe publishes a probe, and notes who receives it in time. It waits only a second for a listener that has heard
// none yet, because that may not have subscribed.
func (r *run) sendProbe(seq int64, listeners []*listener) {
	// The large numbers make the mark as long as any later one, so that a page which cuts it short fails now.
	probe := crowd.Mark{Room: 99_999, Seq: seq, Sent: 1e17}
	r.command.writeLine(r.rooms[int(seq)%len(r.rooms)].Channel, r.trial.marks, probe)
	sentAt := r.now()
	isAwaited := func(l *listener) bool {
		patience := time.Second
		if l.hasHeard() {
			patience = r.promptTime()
		}
		return l.latest.Load() < seq && r.now()-sentAt < patience
	}
	for isWaiting := true; isWaiting; {
		isWaiting = r.command.runsFor(10*time.Millisecond) && slices.ContainsFunc(listeners, isAwaited)
	}
	for _, l := range listeners {
		l.inARow++
		if l.latest.Load() < seq {
			l.inARow = 0
		}
	}
}

// explainTrial names the commands that have kept a trial from passing in time.
func (r *run) explainTrial(report *Report) {
	t := r.trial
	const slowPath = "one by one within %v; it must not buffer them, and a slower path needs a higher --late"
	if r.cfg.Clients > 0 && !t.imitations.isReady() {
		failure := r.command.failure("its first lines reached no client within %v; it must publish each line on that line's channel, "+
			"in the format that your service expects, and at once, without buffering", r.cfg.commandStart)
		if t.imitations.hasHeard() {
			failure = r.command.failure("its lines did not arrive "+slowPath, r.promptTime())
		}
		report.CommandError = r.errorText(failure)
		return
	}
	var doubt string
	if isPublisherProven := slices.ContainsFunc(r.listeners(), (*listener).isReady); !isPublisherProven {
		doubt = r.errorText(r.command.failure(". Or else the command of --publish-with has the wrong channel or format, or buffers"))
	}
	for i, c := range r.realClients {
		switch result := &report.RealClients[i]; {
		case c.probes.isReady():
		case c.probes.hasHeard():
			result.Failure = fmt.Sprintf("did not print its first messages "+slowPath, r.promptTime()) + doubt
		default:
			result.Failure = fmt.Sprintf("printed no message within %v; it must subscribe to the channel %s, and print a line with at least the "+
				"first 40 characters of each message, without buffering", r.cfg.commandStart, r.withoutSecrets(r.rooms[0].Channel)) + doubt
		}
	}
}
