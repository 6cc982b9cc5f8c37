// Package turn lets the packages backend and access tell a comet that a subscribe has not been decided yet.
package turn

import "github.com/halleycomet/halley/bayeux"

// ErrMissed means that a subscribe's time ran out behind the comet's own limits, while the backend was working. The comet
// keeps such a subscribe and asks again at once, so the error must only follow a wait. Clients never see it.
const ErrMissed bayeux.Error = "429::turn_missed"

// Unavailable is the reason in the denial of an operation about which the backend has given no clear answer.
const Unavailable = "backend_unavailable"
