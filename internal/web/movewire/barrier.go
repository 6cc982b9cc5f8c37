package movewire

// This file has the texts of the barrier, which the package overview describes.

const (
	// Barrier is the value of the [Header] with which an upgrade offers the barrier, and with which its response accepts it.
	Barrier = "barrier"
	// BarrierPing is the text of the comet's ping that asks for the barrier. It has no key, in case it reaches a client.
	BarrierPing = "halley.barrier"
	// UnmovablePing is the text of the comet's ping that refuses a [ReleaseRequest] for good.
	UnmovablePing = "halley.unmovable"
)

// BarrierPong returns the text of the balancer's answer to [BarrierPing]. The key distinguishes it from a client's pong.
func BarrierPong(key string) string { return Barrier + " " + key }

// ReleaseRequest returns the text of the ping that asks a comet to release the session of a WebSocket if it can do so now.
// A comet that has not accepted the barrier must not get it, because its pong would show the key to the client.
func ReleaseRequest(key string) string { return "try-release " + key }
