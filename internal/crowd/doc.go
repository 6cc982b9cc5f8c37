// Package crowd provides the parts for running many Bayeux clients in one process: connections, source
// addresses, sessions, and numbered messages that show each client what it has missed. Packages load and chaos
// and the demo's page define how the clients behave.
//
// # Sessions
//
// A [Session] writes a client's requests, reads the answers, follows the advice, and has the extensions
// (extensions.go). It runs in its client's goroutine, and starts a second one only to read a WebSocket during a
// pause. Its one lock guards the link's deadline. A [Publisher] sends to a [Room] for a session. For benchmarks, a
// session can be an [Imitation] of Halley's browser client.
//
// # Connections
//
// A [Link] is one connection, over WebSocket or HTTP. An idle HTTP link has no buffer, and an idle
// WebSocket has a small one; with the goroutine that waits for it, a client takes some 6 KB. A [Jar] keeps
// a client's cookies over all its connections, also those of its [Login].
//
// # Messages
//
// The data of each message is one JSON string, which names the run, the room, the
// number in the room and a moment, and is filled to a size:
//
//	"hRUN-ROOM-NUMBER-NANOSECONDS-xxxxxx"
//
// A server may re-encode the message as it likes; the string survives. [Seen] is the set of numbers that a
// client has got, exact however late they come.
package crowd
