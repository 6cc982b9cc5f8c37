// Package drain decides which clients leave a comet, when, and where to, in drains and rebalancings. It reads and writes no
// request, response or frame. Its owner, package balancer, asks it about each poll, applies the result, and reports what follows.
//
// # A drain
//
// The fleet gives a draining comet no new sessions, and calls [Manager.Begin]. A comet that leaves by itself gets no drain, and a drain
// that keeps its clients only waits for them to go. In any other, a client may leave when it gets a turn (pace.go). Turns come no faster
// than the drain's rate, no faster than the earlier clients arrive elsewhere (arrival.go), and no slower than the deadline requires.
// While no other comet lets users in, there are none (pause.go). Polls and tunnels compete for the same turns, without priority.
//
//	a poll      [Manager.PlanPoll] ─ no turn ──▶ the comet holds it for 3 s at most, so that the client asks again
//	                               ─ released ─▶ the comet gives up the session, and the poll follows it
//	                               ─ otherwise ▶ a [Dismissal]: the response tells the client to handshake
//	a tunnel    the drain has the comet release the session, or closes the tunnel (tunnels.go)
//
// A poll that the comet already holds is ended where that cannot lose a message (idle.go). After three quarters of the time, the
// comet can no longer put a release off, and the remaining tunnels are closed gradually, without turns. Shortly before the deadline, the
// owner ends the held polls, and polls need no turn either. The drain is done when no client is left, none is on its way, and none can
// still come back. Each client counts once (count.go), and a balancer counts only the denied handshakes that pass through it.
//
// At most as many clients are on their way as the other comets can take in a second, and at most 8 more than have got a new session
// in the last second. If all moves of sessions hang for 2 s, one more is tried, and the drain goes on while each takes less than a
// second. A dozen hanging moves can still delay the others, which are served as usual meanwhile. A drain that resumes from a pause
// after three quarters of its time begins anew.
//
// A client leaves when it has its queued messages: a poller at its next poll, or once it has acknowledged all messages if it
// acknowledges, and a tunnel when the client has received all that was sent and the comet holds its connect. The old session is
// ended 2 s later, so that a publish on its way there succeeds (disconnect.go). Idle polls are not ended behind a proxy, which
// the balancer assumes if its health checks reach the comet from another port.
//
// The wait for pollers to come back runs from the last poll, or from the start of the drain, and lasts at least [Grace]. A comet that
// moves sessions reports how long its pollers may pause, leaving out those that connect without a balancer. A wait beyond 10 s is
// limited to the drain time. With shared sessions nobody comes back, because the next poll goes to another server.
//
// # A rebalancing
//
// A rebalancing goes in rounds. It counts the clients (census.go), plans the moves (rebalance_plan.go), and takes clients off
// the fuller comets as a drain does, but forces nobody. Those comets still take new sessions, so each client gets a ticket
// that names its next comet (rebalance_ticket.go). An operator begins a rebalancing, or an uneven load does (rebalance_watch.go).
// The plan moves the fewest clients that give every comet its exact share. If a comet puts off the release of a tunnel for 5 s, that
// client stays, and another may go in its place. Of pages whose WebSockets a proxy blocks, up to a fifth too many can move.
//
// # Other balancers
//
// Each balancer drains its own clients. It sends the others its orders and its progress (peers.go), and only one of them
// rebalances at a time (rebalance_peers.go). The machines' clocks decide between two orders only if their balancers had never been in
// contact (see [fleet.DrainOrders]).
//
// # What the owner must do
//
// It implements [Owner], gives the fleet [Manager.FleetMembers], and calls [Manager.SetFleet] and then [Manager.Run]. It applies the
// [Plan] for each poll, except where [Manager.NeedsPlan] lets it skip that, and completes each [Dismissal]. It also reports these events:
//
//   - A poll is held, gets a response or fails: [Manager.BeginHold], [Manager.EndHold], [Manager.NotePoll], [Manager.NoteForcedPoll],
//     [Manager.CountPoller] and [Manager.ForgetPoller].
//   - A tunnel that was told to end has ended: [Manager.NoteTunnelEnd].
//   - A client shows up at a comet: [Manager.NoteHandshake], [Manager.BeginClaim] and [Manager.NoteSessionFound].
//   - An operator has changed an order to drain: [Manager.ShareOrders].
//
// Before it places a session, it asks for the client's ticket with [Manager.Steer] or [Manager.NextComet]. If that comet wants a new
// connection, it calls [Manager.RenewTicket].
//
// # Goroutines and locks
//
// Run has one goroutine that begins drains, up to five for each drain, one that rebalances, one for each comet that gives
// clients away then, two for the other balancers, and one for each report under way. All other methods run in the caller's
// goroutine. Only PlanPoll may wait, so the others can be called from an event loop. Those for polls take no lock while
// no drain or rebalancing runs.
//
// Each lock is a leaf. Of the Owner, only CountMoved is called under one.
//
//	Manager.mu              the comets whose drains have yet to begin
//	arrivalTracker.mu       the moved clients that are on their way
//	openReleases.mu         the released sessions of one drain
//	deferredDisconnects.mu  its old sessions that have yet to be ended
//	rebalancer.mu           the status of a rebalancing, and its order
//	census.mu, round.mu     its counts, and its plan and tickets
//	peerSet.mu              the reports of the other balancers
package drain
