package chaos

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/halleycomet/halley/bayeux/resume"
	"github.com/halleycomet/halley/internal/program/escape"
)

// This file audits the promise of durable channels, see [Config.Resume].

var errNotDurable = errors.New("--resume needs durable channels, and the server does not store those of this run")

// clientAudit is what only the audit needs to know of a client.
type clientAudit struct {
	returned  time.Duration // when it last got a connection after it was away
	overtaken []overtaken
}

// overtaken is a message that came when its client had had a later one. top is [crowd.Seen.Top] at that time.
type overtaken struct{ seq, top int64 }

func (r *run) countGap(gap resume.Gap) { r.countReason(r.gaps, fmt.Sprintf("%.40s", gap.Reason)) }

// auditDelivery notes a message that is new to a client.
func (r *run) auditDelivery(c *client, seq int64) {
	if seq+1 < c.got.Top {
		c.audit.overtaken = append(c.audit.overtaken, overtaken{seq, c.got.Top})
	}
	if sent := c.room.sentAt(seq); sent < c.audit.returned {
		r.tally.updateCounts(c.kind, sent, func(d *Deliveries) { d.CaughtUp++ })
	}
}

// hasUndelivered reports whether a client that resumes still lacks a message. It may yet come even after a silence, since
// its comet or the store may be frozen.
func (r *run) hasUndelivered() bool {
	if !r.cfg.Resume {
		return false
	}
	taken := make([]int64, len(r.rooms))
	for i, to := range r.rooms {
		for seq := range to.Published.Load() {
			if to.wasAccepted(seq) {
				taken[i]++
			}
		}
	}
	due := int64(0)
	for _, c := range r.clients {
		due += taken[c.room.Index]
	}
	return r.tally.delivered.Load() < due
}

// arrivalOrder yields the client's messages in the order in which they came.
func (c *client) arrivalOrder() iter.Seq[int64] {
	return func(yield func(int64) bool) {
		late, isLate := c.audit.overtaken, map[int64]bool{}
		for _, o := range late {
			isLate[o.seq] = true
		}
		for seq := range c.got.Top {
			if c.got.Has(seq) && !isLate[seq] && !yield(seq) {
				return
			}
			for ; len(late) > 0 && late[0].top == seq+1; late = late[1:] {
				if !yield(late[0].seq) {
					return
				}
			}
		}
	}
}

// countOutOfOrder counts the messages that a client got in another order than the client of its room that got the most. The
// publisher's order is not the measure: a comet that stood still may append an unconfirmed message after later ones.
func (r *run) countOutOfOrder() {
	if !r.cfg.Resume {
		return
	}
	byRoom := map[*room][]*client{}
	for _, c := range r.clients {
		byRoom[c.room] = append(byRoom[c.room], c)
	}
	for in, clients := range byRoom {
		if !slices.ContainsFunc(clients, func(c *client) bool { return len(c.audit.overtaken) > 0 }) {
			continue
		}
		most := slices.MaxFunc(clients, func(a, b *client) int { return int(a.got.Count() - b.got.Count()) })
		ranks, n := make([]int32, len(in.fates)), int32(0)
		for seq := range most.arrivalOrder() {
			n++
			ranks[seq] = n
		}
		for _, c := range clients {
			highest := int32(0)
			for seq := range c.arrivalOrder() {
				if 0 < ranks[seq] && ranks[seq] < highest {
					r.tally.updateCounts(c.kind, in.sentAt(seq), func(d *Deliveries) { d.Disordered++ })
				}
				highest = max(highest, ranks[seq])
			}
		}
	}
}

// Broken returns an error that says how a run with [Config.Resume] has not shown the promise, or nil.
func (r *Report) Broken() error {
	if !r.Resume {
		return nil
	}
	var all []string
	add := func(n int64, how string) {
		if n > 0 {
			all = append(all, countWithVerb(n, "delivery")+" "+how)
		}
	}
	add(r.Total.Missed, "missed")
	add(r.Total.Doubled, "duplicated")
	add(r.Total.Disordered, "in a different order than at other clients")
	for _, reason := range slices.Sorted(maps.Keys(r.Gaps)) {
		all = append(all, fmt.Sprintf("%s told (%s)", countWithVerb(int64(r.Gaps[reason]), "gap"), escape.Text(reason)))
	}
	if len(all) == 0 && r.Total.Delivered == 0 {
		all = append(all, "no message was delivered")
	}
	if len(all) == 0 && r.Stalled > 0 {
		all = append(all, "deliveries had not resumed by the end")
	}
	if len(all) == 0 {
		return nil
	}
	return errors.New("the audit of durable channels failed: " + strings.Join(all, ", "))
}

// auditSentence returns the result of the audit as a sentence, or "" if there was none.
func (r *Report) auditSentence() string {
	if !r.Resume {
		return ""
	}
	if err := r.Broken(); err != nil {
		return "T" + err.Error()[1:] + "."
	}
	return fmt.Sprintf("The audit of durable channels passed: each client got every confirmed message once and in the same order, and %s caught up.",
		countWithVerb(r.Total.CaughtUp, "delivery"))
}
