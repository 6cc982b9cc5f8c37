package endpoint

// UpgradeAge is a header in an upgrade that a balancer repeats at another comet, for a WebSocket that stays open. It has
// the milliseconds since the client sent that upgrade, or UpgradeUsed if the WebSocket has carried a session. A client
// that sends it only makes its own cookies count for less.
const (
	UpgradeAge  = "Halley-Upgrade-Age"
	UpgradeUsed = "used"
)
