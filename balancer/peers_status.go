package balancer

import (
	"cmp"
	"maps"
)

// PeerState says whether another balancer follows the same orders as this one.
type PeerState string

const (
	// PeerCurrent has confirmed all orders.
	PeerCurrent PeerState = "current"
	// PeerBehind is in the gossip, but has not confirmed the latest order, or is starting.
	PeerBehind PeerState = "behind"
	// PeerSeparate takes no orders from other balancers, as in version 0.3 and before.
	PeerSeparate PeerState = "separate"
	// PeerLost has crashed or is cut off. It gets the drains when it returns.
	PeerLost PeerState = "lost"
)

// PeerStatus is what a balancer knows of another in its gossip.
type PeerStatus struct {
	// Name and Gossip are its name and address in the gossip.
	Name   string    `json:"name"`
	Gossip string    `json:"gossip"`
	State  PeerState `json:"state"`
	// Drains has the progress of the drained comets that it knows, by their names.
	Drains map[string]DrainProgress `json:"drains,omitempty"`
	// Rebalancing is its latest rebalancing. It is nil if it has missed the last [Balancer.Rebalance] of this balancer.
	Rebalancing *RebalanceStatus `json:"rebalancing,omitempty"`
}

// Peers returns the other balancers in the gossip, sorted by name.
func (b *Balancer) Peers() []PeerStatus {
	all := []PeerStatus{}
	own, order := b.fleet.Orders(), b.drains.rebalancer.buildReport().Order
	for _, n := range b.drains.otherBalancers() {
		p := PeerStatus{Name: n.Name, Gossip: n.Addr, State: PeerBehind}
		switch r := b.drains.peers.findReport(n.Tag); {
		case !n.State.Live():
			p.State = PeerLost
		case !n.Receives:
			p.State = PeerSeparate
		case r != nil:
			p.Drains = maps.Clone(r.Drains)
			followed := r.Followed >= order.At
			if followed && r.Status != nil {
				p.Rebalancing = new(*r.Status)
			}
			if r.Ready && maps.Equal(r.Orders.Comets, own.Comets) && (followed || !order.appliesTo(n.Tag, own.Clock)) {
				p.State = PeerCurrent
			}
		}
		all = append(all, p)
	}
	return all
}

// DrainProgress sums up the drain of all comets of one name.
type DrainProgress struct {
	// Moved counts the clients that were moved. Forced and Denied are among them, as in [DrainStatus].
	Moved  int64 `json:"moved"`
	Forced int64 `json:"forced"`
	Denied int64 `json:"denied"`
	// Sessions is as in [DrainStatus]. It covers all balancers, so it does not add up.
	Sessions *MoveResults `json:"sessions,omitempty"`
	// Polls, Tunnels, Uploads and Downloads count what is left.
	Polls     int64 `json:"polls"`
	Tunnels   int64 `json:"tunnels"`
	Uploads   int64 `json:"uploads"`
	Downloads int64 `json:"downloads"`
	Done      bool  `json:"done"`
	// Paused and Overdue are those of any [DrainStatus] that has them.
	Paused  string `json:"paused,omitempty"`
	Overdue bool   `json:"overdue,omitempty"`
}

// ProgressOfDrain sums up the comets with a name. Those that are down count as done: their clients have noticed.
func ProgressOfDrain(comets []CometStatus, name string) DrainProgress {
	sum := DrainProgress{Done: true}
	for _, c := range comets {
		if c.Name != name || c.State == Down.String() || c.State == Gone.String() {
			continue
		}
		p := DrainProgress{Polls: c.Held, Tunnels: int64(c.Tunnels)}
		if d := c.Drain; d != nil { // otherwise the drain is just starting, or the comet moves its clients itself
			p.Moved, p.Forced, p.Denied, p.Uploads, p.Done = d.Polls+d.Tunnels, d.Forced, int64(d.Denied), d.Uploads, d.Done
			p.Downloads = d.Downloads
			p.Sessions = d.Sessions
			p.Paused = d.Paused
			p.Overdue = d.Overdue
		}
		sum = sum.Add(p)
	}
	return sum
}

// Add returns the progress of two parts of a drain together.
func (p DrainProgress) Add(q DrainProgress) DrainProgress {
	return DrainProgress{
		Moved: p.Moved + q.Moved, Forced: p.Forced + q.Forced, Denied: p.Denied + q.Denied,
		Polls: p.Polls + q.Polls, Tunnels: p.Tunnels + q.Tunnels, Uploads: p.Uploads + q.Uploads, Downloads: p.Downloads + q.Downloads,
		Done: p.Done && q.Done, Paused: cmp.Or(p.Paused, q.Paused), Overdue: p.Overdue || q.Overdue,
		Sessions: p.Sessions.fuller(q.Sessions),
	}
}
