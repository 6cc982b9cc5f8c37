package movewire

// Reason says how a move has ended: the session has continued, or why its client has to handshake. It is a metric label.
type Reason string

// The results of a move. Explain has their meanings.
const (
	Continued    Reason = "continued"
	NoBalancer   Reason = "no_balancer"
	MixedCluster Reason = "mixed_cluster"
	NoComet      Reason = "no_comet"
	Unsupported  Reason = "unsupported"
	Busy         Reason = "busy"
	Overload     Reason = "overload"
	Login        Reason = "login"
	Subscription Reason = "subscription"
	Store        Reason = "store"
	Link         Reason = "link"
	Connection   Reason = "connection"
	Timeout      Reason = "timeout"
	ClientAbsent Reason = "client_absent"
	LoggedOut    Reason = "logged_out"
	Ended        Reason = "ended"
)

var explanations = map[Reason]string{
	Continued:    "the session continued on another comet",
	NoBalancer:   "the client does not connect through a balancer that is in the gossip",
	MixedCluster: "the cluster has a server that does not take part in moves",
	NoComet:      "no other comet could take the session",
	Unsupported:  "this kind of session cannot move",
	Busy:         "the session's calls or subscribes did not finish in time",
	Overload:     "the drain had no time left, or no memory for the queue",
	Login:        "the new comet did not accept the login",
	Subscription: "a subscription was refused by the new comet, or changed during the move",
	Store:        "the two comets differ in their store or durable channels",
	Link:         "a link between comets was broken",
	Connection:   "the WebSocket did not close in order",
	Timeout:      "a comet or the backend did not respond in time",
	ClientAbsent: "the client did not come back in time",
	LoggedOut:    "the server disconnected the session",
	Ended:        "the session ended for another reason",
}

// Explain returns the meaning of a reason as a clause. It is empty for a reason of a later release.
func (r Reason) Explain() string { return explanations[r] }

// OrEnded returns r if it is known to this release, and otherwise Ended. That bounds the labels that other comets can cause.
func (r Reason) OrEnded() Reason {
	if r.Explain() == "" || r == Continued {
		return Ended
	}
	return r
}

// IsInDoubt reports whether a search that has failed for this reason may have missed a session that lives on.
func (r Reason) IsInDoubt() bool { return r == NoComet || r == Overload || r == Link }

// MayPass reports whether another attempt may succeed after one has failed for this reason, perhaps at another comet.
func (r Reason) MayPass() bool {
	return r.IsInDoubt() || r == Timeout || r == Store || r == Unsupported
}
