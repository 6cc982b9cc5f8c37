package fleet

import (
	"sync/atomic"
	"time"

	"github.com/halleycomet/halley/internal/web/sticky"
)

// On a quiet site, too few clients fail for a server to be avoided. So a client whose handshake has failed at a server prefers
// the others, until it is accepted or denied anywhere. That takes only one failure, so it changes no server's state, and moves no login.

// RetryKey recognizes a client at its next handshake. A client with the key 0 is not remembered.
type RetryKey uint64

// RetryKey returns the key of the client that has sent a request, and has this browser cookie from now on.
func (f *Fleet) RetryKey(r *RoutingKeys, cookie string) RetryKey {
	o := f.currentRouteOptions()
	return o.retryKeyOf(r, f.Snapshot(), cookie)
}

// retryKeyOf leaves out the clients that only their address leads to their login and session. It also leaves out Faye's client, whose
// handshake must reach the server of its WebSocket.
func (o *routeOptions) retryKeyOf(r *RoutingKeys, s *Snapshot, cookie string) RetryKey {
	_, browser, isTagged := sticky.SplitCookie(cookie)
	switch {
	case r.Faye, r.FurtherPath, o.place == PlaceIP:
		return 0
	case r.Retry != 0:
		return r.Retry
	case isTagged && o.keys.Cookie:
		return RetryKey(hashOf(browser))
	case !r.isPlacedByLoad(s, o):
		return 0
	}
	address := RetryKey(o.prefixes.key(r.IP))
	if r.Upgrade {
		return address
	}
	return address + 1 // A failure over HTTP must not divert the neighbours' WebSockets.
}

// failedClients are those whose handshakes have failed at one server. One may take another's slot, which is rare
// unless so many fail that the server is avoided anyway.
type failedClients [256]atomic.Pointer[failedClient]

type failedClient struct {
	key RetryKey
	at  time.Time
}

func (f *failedClients) slot(key RetryKey) *atomic.Pointer[failedClient] {
	return &f[key%RetryKey(len(f))]
}

func (f *failedClients) add(key RetryKey) { f.slot(key).Store(&failedClient{key, time.Now()}) }

func (f *failedClients) has(key RetryKey) bool {
	failed := f.slot(key).Load()
	return key != 0 && failed != nil && failed.key == key && time.Since(failed.at) < failureMemory
}

// forgetFailuresOf is called when a client has been accepted or denied. The caller holds mu.
func (f *Fleet) forgetFailuresOf(key RetryKey) {
	for _, c := range f.comets {
		if c.failedClients.has(key) {
			c.failedClients.slot(key).Store(nil)
		}
	}
}

// retriesElsewhere reports whether c has failed this handshake's client, and another server may do better.
func (o *routeOptions) retriesElsewhere(c *Comet, s *Snapshot) bool {
	return c.failedClients.has(o.retry) && s.hasBetterAt(o.sessionRank, c)
}
