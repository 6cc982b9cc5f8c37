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
// The fleet also keeps the operator's orders to drain, which balancers exchange and merge (drain_orders.go).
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
// # Ranks
//
// A server is assessed separately for sessions and for application requests. Routing, witnesses, the last resort and drains
// all use that assessment. From the best rank to the worst, a server
//
//  1. passes its checks;
//  2. passes them, but is suspect after recent failures;
//  3. fails them, but has served a user in the last 10 s, or its Bayeux endpoint still replies or redirects;
//  4. is full: it is at a limit, or has denied a handshake in the last 5 s because it has too many sessions;
//  5. passes its checks, but has failed the page loads of five addresses in a row (for new browsers only, and a site with
//     fewer addresses never shows this; other application requests do not count);
//  6. is a maintenance page, that is, a backup that has never replied in Bayeux (for sessions, this rank is the last);
//  7. gives errors to the checks of its Bayeux endpoint, and no user has tried it;
//  8. fails its checks and gives users errors, or fails handshakes;
//  9. does not respond.
//
// A server has no rank if it drains, is starting, is cut off, fails TLS verification, refuses connections or may be a stranger.
// A draining application server still gets application requests if only comets are left, and one that is down but responds
// gets them while no other does them better, even if comets have all the sessions.
//
// Ranks 1 to 5 let users in, if the server has a weight, has not failed its latest five handshakes, and speaks Bayeux
// ([Comet.SpeaksBayeux]). Users' errors count for a minute, and then the server is tried again. While it fails its checks,
// responses that may be cached, such as static files, do not show that it works.
//
// Held polls can still succeed after an application was undeployed. So while an endpoint that used to pass the checks gives them
// errors, and another server's passes, only the latest user's request counts. Only then is a 404 a failure, and only for a
// handshake, poll or upgrade at the first path; see [Fleet.ReportNotFound].
//
// # Witnesses
//
// What a witness must show depends on the failing server (witness.go):
//
//   - If the server may still work, as when only its health page fails, the witness must have passed its checks for 5 s, and must
//     do the same work. Neither a comet nor a server whose visitors get errors can replace an application server.
//   - If its Bayeux endpoint fails, it is enough that the witness's endpoint has replied for 3 s, even if the witness's health page
//     fails. So that brief errors end no session, error responses must have lasted 3 s too, or 5 s if no user has confirmed them.
//     A comet that is cut off has already waited by itself.
//   - If it has failed every check and every user for 40 s, any server that lets users in is a witness. This also hits an idle
//     server that works, if its checks always time out. If they always fail in any way, it gets no new users while another
//     server serves some, and with the address as the only key it can lose its logins and sessions.
//
// A check that times out is excused while the server completes handshakes at the first path. A new server needs no witness if its
// first check shows that it is plainly the wrong one, as by a 404 at the Bayeux path or an untrusted certificate. A starting comet
// stays unknown if it gossips, and is otherwise down, with the error "starting", until it passes a check.
//
// A backup behind a login filter becomes a witness with its first user.
//
// A last resort need never have passed a check, so that restarting the servers or the balancer does not close the site. A server
// that redirects its Bayeux checks fails them, so once it is down, it returns only in that way. While all servers fail, the status warns of each.
//
// A server that has a better rival but is not marked down is outdone until it is healthy again (outdone.go). A maintenance page is no rival.
//
// A silent comet without a witness gets no new sessions. If its address changes hands, its present clients can reach the new
// owner until the next check (identity.go).
//
// # Failing handshakes
//
// A server that fails handshakes is avoided only if another may do better: that one accepts handshakes, or has been sent none.
// If more than half of the failures come from one address, that address is first tried at another server, and the first server is
// blamed only if it succeeds there (shun.go). So a client that fails everywhere changes no state, and a site whose users share
// one address still finds a sick server. The price is that one faulty client among real users gets a server avoided, if it fails five
// times before any other user gets in there. If most users have its address, that server is also no witness until one does.
//
// Nobody is moved away from a login that a cookie shows:
//
//   - Without cookies, a browser gets its first page and its sessions elsewhere. Requests from an iframe are still routed by address.
//   - With the affinity cookie or a route cookie, everything stays, because only this server knows the login.
//   - With only other cookies, application requests stay. Sessions go to a server that may not replace those cookies.
//
// The pause between trials doubles after each error, and after a denial the next user is tried at once (handshake_trial.go). If the
// server had failed connects, the trial's session must last 5 s. Where users load a page first, their affinity cookie already names
// another server, so the server usually returns untried, and its next failed handshake has it avoided again.
//
// A denied handshake is never repeated elsewhere. That would count a wrong password twice, and would let the most permissive server
// decide who gets in.
//
// After a single error, a client prefers other servers, including backups, for up to a minute (retry.go). It is recognized by its browser
// cookie or, if it is placed by load, by its address and transport. A client that is routed by address must stay with its address's
// server, so on a quiet site a WebSocket client without cookies usually returns to the failing one. So can a client that sends its
// credentials only after a denial, which ends the preference. Except at Halley's comets, the preference can cost one more handshake:
// the browser's other polling tabs follow the new cookie, and a diverted WebSocket that breaks reconnects to the first server.
// The preference never applies with [PlaceIP], to users whose other cookies may be a login, or to Faye's clients.
//
// # Placement
//
// The two comets are drawn by weight, and compared by sessions per weight. Halley's comets report their sessions, and those of other
// servers are estimated. Routing by address uses rendezvous hashing (rendezvous.go), and ignores slow start, because an address must lead
// to the same server on every balancer. With the address as the only key, its stand-in is chosen by rank (address.go), a failed handshake is not
// repeated elsewhere, and an outdone server also loses the next handshake on a WebSocket that is open there.
//
// A browser without a login, whose cookie names a suspect server, begins its next session at a better one. Faye's client stays, because
// it has already opened its WebSocket there, unless the server fails handshakes, is outdone, is full or is a backup. Without any
// cookies, that client can lose its subscriptions at any suspect server.
//
// The file login.go has the rules for logins. While a login server is paused, only the requests that may have a login wait for it: those
// with the affinity cookie, and those with other cookies whose address leads there. Those beyond the queue's limit are refused, because
// another server could log their users out. With [PlaceLoad], a handshake that has only the application's cookies is placed by load.
// A backup that runs the application keeps the users who have logged in there, like any other stand-in.
//
// A new browser overflows (place_browser.go) if its address has brought 50 recent browsers, and its server has received both 30 browsers
// and 25% more than its share by weight. The counts halve in about half an hour. Users at other addresses stay, however busy their server is.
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
