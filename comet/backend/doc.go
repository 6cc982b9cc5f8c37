// Package backend asks an application's backend what only it knows: whose cookie a handshake has, whether a user may
// subscribe or publish, and the result of a remote call. Package access decides when the first two are asked, and what
// clients are told; [Client.Install] adds the third.
//
// # On the wire
//
// Each request is a POST of {"type":…,"timestamp":…,"data":{…}}, signed with HMAC-SHA256 as Standard Webhooks has it.
//
//	type       data                  yes, with status 200 or 201                no
//	handshake  cookie, cookie_header {"user":…,"expires_in":…,"claims":{…}}     401, 403
//	subscribe  user, channel         {"allow":true}                             {"allow":false}, 403
//	publish    user, channel, data   the same                                   the same
//	call       user, channel, data   {"data":…}                                 {"error":"text"}, 403
//
// The error of a call may come with status 200, 201, or any 4xx but 429. Empty claims may be []. See also [ErrBlocked].
// Anything else is a failure: another status, a redirect, a member twice, a yes with a member error. The backend sees
// only the data of a message, not its ext. A call is sent at most once. Other requests are sent again, with the same
// webhook-id, if a kept connection closes without an answer. Calls of one client may overtake each other.
//
// # Limits
//
// Handshakes, permissions and calls each have a lane with 32 requests at a time. A party has 8 of them at most: that is a
// user, or for a handshake an address. The visitors at one address are a party with 24. Up to 2,048 requests are in a lane, 16 for
// each place of a party, and each waits for 2 s at most.
// Subscribes do not count towards those numbers. Of each request of a client, one waits at a time, for up to 4 s and until 7 s
// after that request. If that is not enough although the backend works, the subscribe has only missed its turn, and is asked
// about again within the same session. Its reply can come later than that, behind a publish that is asked about, or a slow link.
// New subscribes, those that have missed their turn, those of moving sessions, renewals of
// tokens and publishes take turns at the lane's free places.
// A call is confirmed only if there is room in its lane, and is then sent however long it
// waits. A request that was sent keeps its place until its answer or its own timeout, whatever its client does.
//
// A party whose request gets no answer, or status 502, 503 or 504, is a suspect for 30 s, or until it gets one. All
// suspects together count as one party. After five such failures with no answer in between, the lane is down: it sends
// one request a second for the sessions that have failed, until any request is answered. The subscribes of one session count
// as one failure. Others are held back only if 100 parties have failed, or 100 sessions of their own party.
//
// # Goroutines and locks
//
// A request waits in the goroutine of its caller, and runs in one of its own; net/http has some for each connection.
// The locks of a lane and of its gates are leaves.
package backend
