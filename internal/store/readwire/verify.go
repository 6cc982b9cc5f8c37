package readwire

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
