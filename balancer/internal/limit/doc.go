// Package limit has the limits that keep a crowd of clients from overloading the balancer or its servers.
//
//	Rate, KeyedRate  how often something happens, for all together or for each key
//	Places           the logins in progress at one server
//	Permits          the connections in use to one server, with a queue for the requests that exceed a limit
//	Room             the memory of all the bodies that the balancer collects
//
// # Rates
//
// What comes too soon is told how long to wait, or when to come back. A [Rate] follows GCRA (ITU-T I.371): instead of tokens, it
// keeps the time at which the next event is due. It looks at no clock: times are nanoseconds of any clock that the caller has.
//
// # Places
//
// [Places] keep a server from working only for clients that have given up. The limit follows how much the server gets done. It does
// not fall because logins are slow or fail. Hanging users, a slow identity provider and distance all raise latency, and a lower limit
// helps against none of them.
//
// A request waits for a [Place], and holds it until it ends, or for at most 10 s. An accepted request also frees all older places,
// because the requests that it has overtaken are not waiting in the server's queue. Users whose logins hang thus take up no room.
//
// The newest waiter goes first, because its client has the most patience left. Addresses that already hold places go after the
// others and take turns, and none holds more than seven eighths of the places. A waiter whose time is up still gets a place
// if the server has less than a second of work ([Place.Insist]).
//
// # The window of places
//
// A server has 16 places, and as many more as it has recently answered requests in the time of one login plus 2 s. By Little's
// law, a server that queues logins then has a queue of a few seconds, and the window of one that works in parallel keeps growing.
// For example, a busy server that completes 20 logins a second, each in 0.5 s, gets about 16 + 20 × 2.5 = 66 places.
//
// A server that accepts nobody gives no such measure. Usually its logins are slow or some of them hang, so the window opens by up
// to 128 places. But if its last replies came late and in order, it is working off a backlog, and gets as few as 4 requests.
//
// # Where the window works less well
//
// Until a server replies, a queue cannot be told from slow or hanging logins:
//
//   - If hundreds of clients come at once and each login takes seconds, they get in over several rounds, although the server could have
//     taken them all at once.
//   - Logins that gradually slow down to more than 5 s look like a queue. Until the crowd has thinned, the server may get only a few a second.
//   - If the logins of hundreds of users hang, and others come only rarely, those others may wait for seconds, or have to try again.
//   - If a server or its backend does fewer than about 5 logins a second, a crowd takes longer to get in than the server needs. If each
//     login takes a second or more, or the backend times out, the crowd can overrun it.
//   - If a server logs users in on the upgrade, and has more of them than it can take, a client that has a session but no cookie waits
//     with the new users.
//
// # Room
//
// A [BodyBuffer] reads a body in pieces, so that its memory grows only as the bytes arrive. A request pays for those pieces through its
// [Claim] on the balancer's [Room]. There are three ways to get room, each with its own ceiling:
//
//	Claim.TakeOptional  half of the total    for a body that can be streamed instead
//	Claim.Take          seven eighths        for the next piece of a body that must be collected
//	Claim.Reserve       the whole total      for all that such a body still needs
//
// Only Reserve waits. Bodies that have partly arrived cannot deadlock, because they leave an eighth for reservations, a claim with a
// reservation never waits again, and the first in the queue is served whenever no reservation is held. The last rule also lets a body
// pass that is larger than the total, which can therefore be exceeded by one body.
//
// # Goroutines and locks
//
// The package starts no goroutine, but a timer runs while somebody waits for a place. Places.mu, Permits.mu and Room.mu are leaves.
// Rates have no lock, and are not safe for concurrent use.
package limit
