package upstream

import "strconv"

// A chunk is framed where its content lies, so that it takes one write and no copy.
const (
	// ChunkHead is the room that FrameChunk needs before the content.
	ChunkHead = len("ffffffff\r\n")
	// ChunkTail is the room behind the content that is enough to end the chunk, and a body without trailers.
	ChunkTail = len("\r\n0\r\n\r\n")
)

const lineEnd = "\r\n"

// FrameChunk makes a chunk of the content in p[ChunkHead:]. Without content it returns nothing, because an empty chunk would end the body.
func FrameChunk(p []byte) []byte {
	if len(p) == ChunkHead {
		return p[:0]
	}
	var room [ChunkHead]byte
	size := append(strconv.AppendInt(room[:0], int64(len(p)-ChunkHead), 16), lineEnd...)
	p = p[ChunkHead-len(size):]
	copy(p, size)
	return append(p, lineEnd...)
}

// AppendLastChunk ends a chunked body.
func AppendLastChunk(p, trailers []byte) []byte {
	return append(append(append(p, "0\r\n"...), trailers...), lineEnd...)
}
