package readwire

// Nodes of 0.10.0 do not know packs, and do not listen on the subjects in this file. A filtered read would miss all packs there.

// PacksSubject is [Subject] for a log that has packs.
func PacksSubject(node string) string { return "halley-packs.read." + node }

// AppendSubject returns where the node of this name takes messages for a packed log.
//
// A request is the name of the stream, a space, the ID of the log, a space, and entries as in a pack, but any number of them.
// The response is [Appended], and for each entry its place, as eight bytes in little endian. Any other response says why the
// entries may not be stored.
func AppendSubject(node string) string { return "halley-packs.append." + node }

// Appended begins the response to an append that has succeeded.
const Appended = "+"

// CountSubject returns where the node of this name takes a [Request], and answers with [Counted] as JSON. It ignores the
// request's filter and limits.
func CountSubject(node string) string { return "halley-packs.count." + node }

// Counted is the number of messages in some records.
type Counted struct {
	Messages uint64 `json:"messages"`
	// Fault says why the node cannot tell.
	Fault string `json:"fault,omitempty"`
}

// CensusSubject is where all nodes take the name of a stream. Each answers with [Census] as JSON.
const CensusSubject = "halley-packs.census"

// Census is what one node knows of the programs around it.
type Census struct {
	Node string `json:"node"`
	// Peers is how many other nodes it is connected to.
	Peers int `json:"peers"`
	// OldComets is how many comets that do not know packs use the stream through it.
	OldComets int `json:"old_comets"`
}

// SweepSubject returns where the node of this name takes a [Sweep] as JSON, and answers with [Swept].
func SweepSubject(node string) string { return "halley-packs.sweep." + node }

// Sweep asks a node to remove all copies of a stream's messages that are not in that stream any more.
type Sweep struct {
	Stream string `json:"stream"`
	// RaftGroup tells the stream from an earlier one of that name. A lone node has none.
	RaftGroup string `json:"raft_group"`
	// First is the leader's first sequence number. Another node may drop its records a little later.
	First uint64 `json:"first"`
}

// Swept says that a node has no such copies, unless it has a fault.
type Swept struct {
	// Damaged says that it has removed damaged files that it had set aside.
	Damaged bool   `json:"damaged"`
	Fault   string `json:"fault,omitempty"`
}
