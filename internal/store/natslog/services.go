package natslog

// This file has the subjects and messages of what Halley's own nodes offer besides reads.

// AppendSubject returns where the node of this name takes messages for a packed log.
//
// A request is the name of the stream, a space, the ID of the log, a space, and entries as in a pack, but any number of them.
// The response is [Appended], and for each entry its place, as eight bytes in little endian. Any other response says why the
// entries may not be stored.
func AppendSubject(node string) string { return "halley-packs.append." + node }

// Appended begins the response to an append that has succeeded.
const Appended = "+"

// CountSubject returns where the node of this name takes a [ReadRequest], and answers with [Counted] as JSON. It ignores the
// request's filter and limits.
func CountSubject(node string) string { return "halley-packs.count." + node }

// Counted is the number of messages in some records.
type Counted struct {
	Messages uint64 `json:"messages"`
	// Fault says why the node cannot tell.
	Fault string `json:"fault,omitempty"`
}

// CensusSubject is where programs of 0.11.0 ask whether the nodes know packs. Each node answers with its name as the
// JSON field node, because the asker counts the different names.
const CensusSubject = "halley-packs.census"

// EraseSubject returns where the node of this name takes an [Erasure] as JSON, and answers with [Erased].
func EraseSubject(node string) string { return "halley-packs.sweep." + node }

// Erasure asks one of Halley's nodes to overwrite messages in its own files. A command repeats it until the node has ended.
type Erasure struct {
	// ID tells a repeat from a new request. A node changes nothing for a request without one.
	ID        string    `json:"id"`
	Stream    string    `json:"stream"`
	Selection Selection `json:"selection"`
	// Metadata is the log's, and has the jumps of its positions.
	Metadata map[string]string `json:"metadata"`
	// First and UpTo are the leader's sequence numbers when the command began. Another node may reach them a little later.
	First uint64 `json:"first"`
	UpTo  uint64 `json:"up_to"`
	// RaftIndex is that of the first node's response, and 0 until then.
	RaftIndex uint64 `json:"raft_index"`
}

// Erased is a node's response to an [Erasure].
type Erased struct {
	// CanOverwrite is missing in the responses of release 0.11.0.
	CanOverwrite bool `json:"can_overwrite"`
	// HasEnded says that the node's files no longer have the messages, unless it has a fault. A fault before the end may pass.
	HasEnded bool   `json:"ended"`
	Fault    string `json:"fault,omitempty"`
	Tally    Tally  `json:"tally"`
	// HasRestarted says that the node had something to overwrite, which another node may have copied meanwhile.
	HasRestarted bool `json:"restarted"`
	// RaftIndex is an entry of the Raft log after which none has a record up to UpTo.
	RaftIndex uint64 `json:"raft_index"`
	// Damaged says that the node has removed damaged files that it had set aside.
	Damaged bool `json:"damaged"`
}

// VerifySubject returns where the node of this name takes the name of a stream. It checks and syncs the stream's files, and
// answers with [Verified] as JSON.
func VerifySubject(node string) string { return "halley-verify." + node }

// Verified is what a node has on its disk.
type Verified struct {
	Records uint64 `json:"records"`
	// End is the last sequence number.
	End uint64 `json:"end"`
	// Fault says why the node cannot tell.
	Fault string `json:"fault,omitempty"`
}
