package endpoint

// RequestAge is a header in a handshake or upgrade that a balancer has delayed or repeats. Its values add up to the
// milliseconds since the client sent it. One more is UpgradeUsed if the WebSocket has carried a session. A client that
// sends it only makes its own cookies count for less.
const (
	RequestAge  = "Halley-Request-Age"
	UpgradeUsed = "used"
)
