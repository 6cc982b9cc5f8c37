package sessionnote

import "slices"

// EndReason says why a session ends, and with that how it ends and what is reported. Its texts are released.
type EndReason struct {
	// Code is the reason in the metrics and in the log. It is empty if the comet has not cut the session.
	Code string
	// ForUser is the reason in the user's record, which `comet user` shows.
	ForUser string
	// Way is how the session ends.
	Way Way
}

// Way is what an end does to the session's client and to its queued messages.
type Way uint8

const (
	// ByClient means that the client has asked for the end. Its last reply may still carry messages.
	ByClient Way = iota + 1
	// ByDisconnect means that the client is told to stay away. Its last reply may still carry messages.
	ByDisconnect
	// ByExpiry means that the messages are dropped, and that the client is told to handshake.
	ByExpiry
	// ByOverflow is like ByExpiry for a client that does not read, so its WebSocket is closed too.
	ByOverflow
	// ByMove means that another comet has the session and its messages.
	ByMove
	// ByRefusal means that the session was never accepted.
	ByRefusal
)

// None is the reason of a session that goes on.
var None EndReason

// The reasons why a session ends. The manual's page on reason codes explains them.
var (
	Disconnected = define("", "disconnected", ByClient)
	Moved        = define("", "moved", ByMove)
	LinkRefused  = define("", "", ByRefusal)

	TimedOut   = define("expired", "timed_out", ByExpiry)
	Processing = define("processing", "timed_out", ByExpiry)
	Drained    = define("leaving", "drained", ByExpiry)

	MissedMessages  = define("missed", "missed_messages", ByExpiry)
	InTransit       = define("in_transit", "missed_messages", ByExpiry)
	RepeatedBatch   = define("repeated_batch", "missed_messages", ByExpiry)
	TooLarge        = define("too_large", "missed_messages", ByExpiry)
	ResponseDropped = define("total_bytes", "missed_messages", ByExpiry)
	Gap             = define("gap", "missed_messages", ByExpiry)

	TokenExpired     = define("token_expired", "token_expired", ByExpiry)
	KeyRemoved       = define("key_removed", "key_removed", ByExpiry)
	LoginExpired     = define("login_expired", "login_expired", ByExpiry)
	LoggedOut        = define("logged_out", "logged_out", ByExpiry)
	LoggedOutForGood = define("logged_out", "logged_out", ByDisconnect)
	Revoked          = define("subscription_revoked", "subscription_revoked", ByExpiry)
	RulesChanged     = define("rules_changed", "rules_changed", ByExpiry)
	BackendFailed    = define("backend_failed", "ended_by_server", ByExpiry)

	ExpiredByProgram      = define("server", "ended_by_server", ByExpiry)
	DisconnectedByProgram = define("server", "ended_by_server", ByDisconnect)
	LinkReplaced          = define("replaced", "", ByDisconnect)
)

var endReasons []EndReason

func define(code, forUser string, way Way) EndReason {
	endReasons = append(endReasons, EndReason{code, forUser, way})
	return endReasons[len(endReasons)-1]
}

// QueueFull returns the reason for a session whose queue cannot take a message. limit is the code of the limit in the way.
func QueueFull(limit string) EndReason { return EndReason{limit, "queue_full", ByOverflow} }

// EndReasons returns all reasons, except those of [QueueFull].
func EndReasons() []EndReason { return slices.Clone(endReasons) }
