package natslog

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
