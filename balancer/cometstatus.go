package balancer

import (
	"time"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
)

// CometStatus is the balancer's view of a comet.
type CometStatus struct {
	// Name is the comet's stable name, or its normalised URL when it does not gossip.
	Name string `json:"name"`
	// Label is the display name from the list of comets. The balancer's cookies and
	// metrics use Name.
	Label string `json:"label,omitempty"`
	// URL is where it is reached.
	URL string `json:"url"`
	// Tag is the tag of its incarnation, with which its clientIds begin. It is empty if the comet does not
	// gossip, even if health checks have revealed the tag.
	Tag string `json:"tag,omitempty"`
	// State is the comet's state. Since is when the comet entered that state, and Reason says why.
	State  string    `json:"state"`
	Since  time.Time `json:"since"`
	Reason string    `json:"reason"`
	// Drains lists the reasons for draining the comet. They remain while it is down, so that it gets no new sessions
	// when it returns.
	Drains []string `json:"drains,omitempty"`
	// CheckError is the error of the last health check, if it failed. The state may have another
	// reason.
	CheckError string `json:"checkError,omitempty"`
	// Warnings describe settings that look wrong, and their cures. They do not keep clients from the comet.
	Warnings []string `json:"warnings,omitempty"`
	// Load is the estimated number of its sessions.
	Load int64 `json:"load"`
	// Held is the number of this balancer's polls that the comet holds, Tunnels the number of
	// WebSockets to it, and Connections the number of all connections to it.
	Held        int64 `json:"held"`
	Tunnels     int   `json:"tunnels"`
	Connections int   `json:"connections"`
	// Queue is the number of requests that wait because the comet is at a limit (see
	// [CometLimits]).
	Queue int64 `json:"queue"`
	// Unknown is the number of polls that the comet has answered with 402. Compressed answers are
	// not counted.
	Unknown int64 `json:"unknownSessions"`
	// Drain is the progress of moving its clients. It is nil while this balancer moves none, and
	// for a comet that moves them itself.
	Drain *DrainStatus `json:"drain,omitempty"`
	// Gossips reports whether the comet gossips, or is only listed.
	Gossips bool `json:"gossips"`
	// Version, Links and Store are what the comet says in the gossip, if anything: the version of its program, the
	// number of its two-way links, and whether its store is up, down, or has a mismatch with other comets.
	Version string `json:"version,omitempty"`
	Links   *int   `json:"links,omitempty"`
	Store   string `json:"store,omitempty"`
	// Weight is the comet's share of new clients relative to others. A Backup gets new clients only
	// while no other comet accepts any.
	Weight int  `json:"weight"`
	Backup bool `json:"backup,omitempty"`
}

// Comets returns the comets, sorted by name.
func (b *Balancer) Comets() []CometStatus {
	known := b.fleet.Status()
	all := make([]CometStatus, len(known))
	for i, c := range known {
		to := backendOf(c.Comet)
		all[i] = CometStatus{
			Name: c.Name, Label: c.Label, URL: c.URL, Tag: string(c.Tag), State: c.State().String(), Since: c.Since, Reason: string(c.Reason),
			Drains: reasonsOf(c.Drains), CheckError: c.CheckError, Load: c.Load.Sessions(), Held: c.Load.Held.Load(),
			Tunnels: to.tunnels.Len(), Connections: to.up.Conns(), Queue: to.limits.waiters.Load(), Unknown: to.counts.unknownSessions(),
			Drain: to.drain.Load().status(), Gossips: c.Gossips, Weight: c.Weight(), Backup: c.Backup(),
			Version: c.Said.Version, Warnings: to.warnings.list(),
		}
		if c.Said.State.Live() { // what a lost comet said last is no longer true
			all[i].Store = string(c.Said.Store)
			if c.Said.Standing != 0 {
				all[i].Links = new(c.Said.Links)
			}
		}
	}
	return all
}

// reasonsOf converts causes to strings for the status.
func reasonsOf(causes []lifecycle.Cause) (reasons []string) {
	for _, why := range causes {
		reasons = append(reasons, string(why))
	}
	return reasons
}
