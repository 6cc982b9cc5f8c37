package yardstick

import "net/http"

// fault is what happens to a server for a while. The zero value is none.
type fault struct {
	name string

	kills   bool // The process loses its logins and sessions, and another one starts when the fault ends.
	freezes bool // The process accepts connections, but responds only when the fault ends.
	status  int  // Each new request gets this status, but held polls and open WebSockets go on.

	failsHealthPage bool
	failsPages      bool
	failsHandshakes bool
}

var (
	killed           = fault{name: "killed", kills: true}
	frozen           = fault{name: "frozen", freezes: true}
	badGateway       = fault{name: "status 502", status: http.StatusBadGateway}
	notFound         = fault{name: "status 404", status: http.StatusNotFound}
	databaseOutage   = fault{name: "database outage", failsHealthPage: true, failsPages: true, failsHandshakes: true}
	brokenHealthPage = fault{name: "broken health page", failsHealthPage: true}
	brokenHandshakes = fault{name: "broken handshakes", failsHandshakes: true}
)

// failsEverything reports whether no new request of any kind succeeds.
func (f fault) failsEverything() bool { return f.kills || f.freezes || f.status != 0 }

// fails reports whether a sound check of this kind notices the fault.
func (f fault) fails(c check) bool {
	return f.failsEverything() || (c == checkHealthPage && f.failsHealthPage)
}
