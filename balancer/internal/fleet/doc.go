// Package fleet tracks the comets and their health, and decides where each request goes.
//
//	gossip (Members) ──┐                            ┌─▶ Snapshot ──▶ Route: Decision
//	list, file, names ─┼─▶ Comets and their states ─┤
//	checks ────────────┤                            └─▶ OnDown, OnDrain, OnChange
//	requests ──────────┘ ReportRefused, ReportFault and the other Report methods
//
// Membership comes from gossip and from a list; a comet found in both counts once. Health is learnt from
// checks and requests, and is one of the states of package lifecycle. The file assessment.go says how well a server
// serves users, and ejection.go has the five rules by which a failing server is taken out of service.
//
// Where a request goes is decided by a pure function of its [RoutingKeys] and of an immutable [Snapshot]. Its keys
// are asked in order: the clientId, the browser cookie, the address of the client. A new session goes to the less
// loaded of two comets, or to the server that has its user's [Login].
// Each [Decision] has a [Reason], which is the metric label.
//
// The fleet knows nothing of connections. Its owner keeps them in each comet's [Resources], which is
// inherited by a successor at the same address.
//
// # Failures without proof
//
// Failures that clients see are hanging dials, broken new connections, unreadable or late answers, and the statuses
// 500, 502, 503 and 504 at the Bayeux path. A 500 for a /meta/connect does not count, because CometD ends a replaced
// poll that way. Each client counts once, and those at one address for at most half of the setting passive-failures.
// Handshakes and first connects are judged apart from other requests, see [Handshake].
//
// Comets that are dead, drain or have never been of use are left out of the percentage that may be ejected.
//
// A comet that fails twice in a row within a minute of becoming healthy stays suspect until 2 s after the failure. Each
// further failure doubles that time, up to a minute.
//
// # Goroutines
//
// [New] starts none. [Fleet.Run] owns one that follows the gossip and the list, one that checks each comet, and
// those of the list: one that looks at its file, one for each name that is looked up.
//
// # Locks
//
// Fleet.mu guards the comets and their states. [Config.NewResources], [Config.Counts], [Config.Forget] and the
// methods of [Resources] and [Counts] may be called with it held, and must not call the fleet. All other
// callbacks run after it is released. faultReports.mu guards one comet's fault reports. Routing takes no
// lock.
package fleet
