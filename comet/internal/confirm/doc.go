// Package confirm decides whether a client without acknowledgements may have lost a message.
//
// There is one rule. A message is confirmed by the connect that follows the reply behind it, and a client that returns from a
// failure with an unconfirmed message must handshake. Nothing less proves that a page has a message: a proxy acknowledges
// bytes that it never passes on, and a browser answers pings for a frozen page whose messages it later discards.
// The session ends when its client returns, and not at the failure, so that a closed tab does not count as a session that was cut.
//
// Over HTTP, messages leave only in the responses to polls, so a reply is always behind them, and the next connect shows
// whether that poll has failed (poll.go). On a WebSocket, the comet answers the held connect early: at once within
// a [Budget], and beyond it up to a quarter of a second after the last such reply. The failure is then the end of the WebSocket.
//
// # Planned restarts
//
// A busy session nearly always has an unconfirmed message, and a planned restart must not end it:
//
//   - A stopping balancer says in its close frame that it delivers the rest. If it cannot, it orders the end of the session.
//   - It also refuses the connects that would confirm its last responses, so its goodbye in the gossip excuses the failures
//     around that moment. That includes WebSockets that end without such a close frame.
//   - In a move, the doubt travels with the session, and is no failure if the balancer keeps the client's WebSocket.
//
// The package starts no goroutine. The session's lock guards a [Tracker].
package confirm
