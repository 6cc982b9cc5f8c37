package balancer

import (
	"time"

	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/bayeux"
)

// Every connect counts as a held poll, but some ask to be answered at once, and a stopping balancer waits for those. Faye's client
// sends its publishes with them, which would otherwise fail. On EventSource, they are also all that keeps its session alive.
// A lone connect that arrives during the stop is sent only if it is of that type, because a server might hold it and write to it later.

// isEventSourceConnect reports whether the request has a connect of a client that listens by EventSource.
func (rq *request) isEventSourceConnect() bool {
	connect := rq.connectMessage()
	return connect != nil && connect.ConnectionType == "eventsource"
}

// asksForNoHold reports whether the request has a connect that its server should answer at once.
func (rq *request) asksForNoHold() bool {
	connect := rq.connectMessage()
	if connect == nil {
		return false
	}
	advice, _ := bayeux.ParseAdvice(connect.Advice)
	return advice.Timeout == 0 || rq.isEventSourceConnect()
}

// awaitUnheldPoll waits for the answer to such a request, which the stop has tried to end. If the server holds it all the same,
// the last tenth of the stop time is left for the balancer's own reply.
func (b *Balancer) awaitUnheldPoll(rq *request, w *upstream.Conn) (*upstream.Conn, *upstream.Failure) {
	rq.out.Worker.Blocking()
	timeLeft := rq.conf.StopTime*9/10 - time.Since(b.stopBegan)
	return w.AwaitHeld(max(timeLeft, originalPollTimeout))
}
