package readwire

import "encoding/binary"

// CopySubject returns where the node of this name takes a [Request] for all records of a backup. It ignores the
// number of records. The answer is one message, with a status and ThroughHeader, whose data are records as [AppendRecord]
// writes them. The first one rises from Request.After.
func CopySubject(node string) string { return "halley-copy." + node }

// AppendRecord appends by how much a record's sequence number rises, its time, and each of its parts with its length. All
// numbers are unsigned varints. The files of backups have this form too, so it must not change.
func AppendRecord(data []byte, rise uint64, time int64, subject, header, message []byte) []byte {
	data = binary.AppendUvarint(binary.AppendUvarint(data, rise), uint64(time))
	for _, part := range [...][]byte{subject, header, message} {
		data = append(binary.AppendUvarint(data, uint64(len(part))), part...)
	}
	return data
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
