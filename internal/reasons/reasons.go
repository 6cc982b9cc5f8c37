// Package reasons explains why a server is in its state, or its drain is paused, for the balancer's status and its list of recent events.
package reasons

// sentences say what was seen, and not where users go, because that depends on the balancer's keys.
var sentences = map[string]string{
	"answers":              "It passes its health checks.",
	"on_probation":         "It responds again, but has failed too often to be trusted yet.",
	"client_failures":      "Requests of several clients have failed.",
	"check_failed":         "A health check has failed.",
	"checks_failed":        "Its health checks fail.",
	"connection_refused":   "Nothing listens at its address.",
	"unreachable":          "It cannot be reached.",
	"given_up":             "The other nodes have lost it, and its health checks fail.",
	"goodbye":              "It is shutting down.",
	"goodbye_withdrawn":    "It is no longer shutting down.",
	"drained_by_admin":     "An operator has drained it.",
	"undrained":            "Its drain has ended.",
	"at_limit":             "It has reached a limit of this balancer.",
	"denies_handshakes":    "It accepts no new sessions.",
	"session_limit":        "It has reached its max-sessions, or is near its limit on open files.",
	"room_again":           "It has room again.",
	"superseded":           "A newer process has its name.",
	"replaced":             "Another comet has its address.",
	"left":                 "It has shut down.",
	"unlisted":             "It is no longer listed.",
	"forgotten":            "It crashed and has not returned.",
	"found":                "It has just been found.",
	"last_resort":          "Its health checks fail, but no other server is any better, so it is used as a last resort.",
	"handshakes_failing":   "It fails handshakes while other servers accept them.",
	"connects_failing":     "Its new sessions fail at their first connect.",
	"unidentified":         "Something responds at its address, but has not shown that it is this comet.",
	"no_other_server":      "No other server lets users in.",
	"handshakes_recovered": "It lets users in again.",
	"handshakes_retried":   "It has failed handshakes, and is being given another chance.",
}

// Explain returns a reason code as a sentence, or "" if it has none.
func Explain(code string) string { return sentences[code] }
