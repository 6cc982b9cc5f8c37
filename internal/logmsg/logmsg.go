// Package logmsg has the log messages that the admin dashboard turns into events. The code that logs them and the code that
// recognizes them share these constants.
package logmsg

// StatePrefix begins the message about a server's new state.
const StatePrefix = "comet "

// These are about the balancer itself.
const (
	Listening        = "listening"
	SettingsReloaded = "settings were read again"
)

// These are about one server.
const (
	CometFound   = "comet found"
	CometSpared  = "comet spared: too many fail at once"
	CometOutdone = "comet outdone"
)

// These say that a server has entered a state. Each is StatePrefix and the state's name.
const (
	CometUnknown  = StatePrefix + "unknown"
	CometHealthy  = StatePrefix + "healthy"
	CometSuspect  = StatePrefix + "suspect"
	CometFull     = StatePrefix + "full"
	CometDraining = StatePrefix + "draining"
	CometDown     = StatePrefix + "down"
	CometGone     = StatePrefix + "gone"
)

// These are the steps of a drain.
const (
	Draining     = "draining"
	DrainPaused  = "drain paused"
	DrainResumed = "drain resumed"
	Drained      = "drained"
	DrainEnded   = "draining ended"
)

// These are the steps of a rebalancing.
const (
	Rebalancing = "rebalancing"
	Rebalanced  = "rebalanced"
	StillUneven = "the load is still uneven"
)
