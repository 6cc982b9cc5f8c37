package eventlog

import (
	"cmp"
	"slices"
	"time"

	"github.com/halleycomet/halley/internal/logmsg"
)

// sameChangeWithin is the longest time between two lines that are joined although the first may be a change in its own
// right. It covers the health checks that take a server from suspect to down.
const sameChangeWithin = 30 * time.Second

// change is one thing that has happened, as far as the lines read so far tell.
type change struct {
	// Line is the line that says most about the change. The event has its time, level, message and fields.
	Line
	// isJoined is true if a later change has taken this one in.
	isJoined bool

	arrives           bool   // The server, or a new process of it, has been found.
	restarts          bool   // The server had another process before.
	replaces          string // This is the server that was known at the same address before.
	isPreviousProcess bool   // The line is about a process that a restart has superseded.
	wasLeaving        bool   // The server had announced its shutdown.
	drainCause        Line   // This line gave the reason for the drain.
	drainStart        Line   // This is the line "draining".
	drainEnd          Line   // This is the line "draining ended".
}

// history joins log lines into changes. It must get the oldest line first.
type history struct {
	changes     []*change
	latest      map[string]*change // This is the last change of each server, by the server's name.
	tags        map[string]string  // This is the tag of each server's newest process.
	rebalancing *change            // This is the rebalancing that is still running, if any.
}

// Events returns one event for each change that the lines tell of. Both lists have the newest entry first. labels has the
// names that people know the servers by, for each name in the log.
//
// An event is the most telling line of its change, with Summary and Details set. No warning or error is left out.
func Events(lines []Line, labels map[string]string) []Line {
	h := history{latest: map[string]*change{}, tags: map[string]string{}}
	for _, line := range slices.Backward(lines) {
		h.add(line)
	}
	names := newServerNames(lines, labels)
	events := make([]Line, 0, len(h.changes))
	for _, c := range slices.Backward(h.changes) {
		if !c.isJoined {
			events = append(events, c.describe(names))
		}
	}
	return events
}

// Describe returns a single line with its Summary and Details set.
func Describe(line Line) Line {
	c := change{Line: line}
	return c.describe(newServerNames([]Line{line}, nil))
}

func (h *history) add(line Line) {
	next := &change{Line: line}
	server := line.text("comet")
	previous := cmp.Or(h.latest[server], &change{})
	switch line.Message {
	case logmsg.CometFound:
		h.addArrival(next, previous)
	case logmsg.CometUnknown, logmsg.CometHealthy, logmsg.CometSuspect, logmsg.CometFull, logmsg.CometDraining, logmsg.CometDown, logmsg.CometGone:
		h.addState(next, previous)
	case logmsg.Draining, logmsg.Drained, logmsg.DrainEnded:
		h.addDrainStep(next, previous)
	case logmsg.Rebalancing, logmsg.Rebalanced, logmsg.StillUneven:
		h.addRebalancingStep(next)
	case logmsg.DrainPaused, logmsg.DrainResumed:
		h.record(server, next)
	default:
		h.changes = append(h.changes, next) // Such a line does not keep the lines around it from being joined.
	}
}

// record adds c as the latest change of a server.
func (h *history) record(server string, c *change) {
	h.changes = append(h.changes, c)
	h.latest[server] = c
}

// addArrival adds the line "comet found", which may follow the end of what was at the same address before.
func (h *history) addArrival(next, previous *change) {
	server, tag := next.text("comet"), next.text("tag")
	earlierTag := h.tags[server]
	h.tags[server] = tag
	next.arrives = true
	next.restarts = earlierTag != "" && earlierTag != tag
	if previous.makesWay() && next.follows(previous) {
		previous.isJoined = true
		if before := previous.text("comet"); before != server {
			next.replaces = before
		}
	}
	h.record(server, next)
}

// addState adds a line about a server's new state.
func (h *history) addState(next, previous *change) {
	server, tag := next.text("comet"), next.text("tag")
	if h.tags[server] == "" {
		h.tags[server] = tag
	}
	if tag != h.tags[server] {
		h.addStateOfPreviousProcess(next, previous)
		return
	}
	if successor := next.text("by"); successor != "" {
		h.record(successor, next) // The successor's line "comet found" comes next.
		return
	}

	isDown := next.Message == logmsg.CometDown
	isGone := next.Message == logmsg.CometGone
	isFirstCheck := previous.arrives && next.text("from") == "unknown" && !isGone
	confirmsSuspicion := isDown && previous.Message == logmsg.CometSuspect && next.follows(previous)
	endsShutdown := (isDown || isGone) && previous.announcesShutdown() && !next.makesWay()
	endsRemoval := isGone && next.text("reason") == "unlisted" && previous.drainCause.text("reason") == "unlisted"
	continuesPrevious := isFirstCheck || confirmsSuspicion || endsShutdown || endsRemoval
	if continuesPrevious && previous.Level == "info" {
		previous.isJoined = true
		next.wasLeaving = endsShutdown
		if isFirstCheck || confirmsSuspicion {
			next.arrives = previous.arrives
			next.restarts = previous.restarts
			next.replaces = previous.replaces
		}
	}
	if next.Message == logmsg.CometDraining {
		next.drainCause = next.Line
	}
	h.record(server, next)
}

// addStateOfPreviousProcess adds a line about a server's old process, when its new process has already been found.
func (h *history) addStateOfPreviousProcess(next, previous *change) {
	if next.makesWay() {
		previous.restarts = previous.restarts || previous.arrives
		return
	}
	next.isPreviousProcess = true
	h.changes = append(h.changes, next)
}

// addDrainStep adds a line about the work of a drain. Another line has already said that the server is draining.
func (h *history) addDrainStep(next, previous *change) {
	switch next.Message {
	case logmsg.Draining:
		awaitsDrain := previous.Message == logmsg.CometDraining || previous.Message == logmsg.CometFound
		if awaitsDrain && previous.drainStart.Message == "" {
			previous.drainStart = next.Line
			return
		}
		next.drainStart = next.Line // An operator has changed whether the clients stay.
	case logmsg.Drained:
		continuesDrain := previous.drainStart.Message != ""
		cameBackDrained := continuesDrain && (previous.arrives || previous.text("from") == "down")
		if cameBackDrained && next.clients() == 0 {
			return // The news is that the server is back.
		}
		if continuesDrain {
			previous.isJoined = true
			next.drainCause = previous.drainCause
			next.drainStart = previous.drainStart
		}
	case logmsg.DrainEnded:
		// The event is the server's new state, or its new kind of drain.
		previous.drainEnd = next.Line
		return
	}
	h.record(next.text("comet"), next)
}

// addRebalancingStep adds a round or the result of a rebalancing, in place of the round before.
func (h *history) addRebalancingStep(next *change) {
	if h.rebalancing != nil {
		h.rebalancing.isJoined = true
	}
	h.rebalancing = nil
	if next.Message == logmsg.Rebalancing {
		h.rebalancing = next
	}
	h.changes = append(h.changes, next)
}

// follows reports whether c came so soon after an earlier change that both can have the same cause.
func (c *change) follows(earlier *change) bool { return c.Time.Sub(earlier.Time) <= sameChangeWithin }

// makesWay reports whether the line only says that another process has taken this one's name or address.
func (c *change) makesWay() bool {
	return c.Level == "info" && slices.Contains([]string{"inherited", "replaced", "superseded"}, c.text("reason"))
}

// announcesShutdown reports whether the server has begun to send its clients away, because it is about to stop.
func (c *change) announcesShutdown() bool {
	return c.Message == logmsg.CometDraining && slices.Contains([]string{"goodbye", "denies_handshakes"}, c.text("reason"))
}
