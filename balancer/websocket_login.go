package balancer

import (
	"time"

	"github.com/halleycomet/halley/internal/web/endpoint"
)

// This file makes sure that a new session gets the client's present login. A server takes the login from the upgrade request, whose
// cookies and proxy headers may belong to a user who has since logged out. Halley's comets judge a repeated upgrade by its age. Other
// servers cannot, so the client has to open a new WebSocket for them. That applies to an upgrade without cookies too, because
// the login may be in a sign-on proxy's header.

// isUpgradeOutdated reports whether the upgrade request is too old to begin a session at another server.
func (s *webSocket) isUpgradeOutdated() bool {
	isOld := s.hadSession || time.Since(time.UnixMilli(s.opened)) >= endpoint.MaxUpgradeAge
	return isOld && s.b.fleet.Snapshot().HasOtherServers()
}

// mustReopen reports whether a WebSocket without a server is to be closed now. It stays open until its client knows that the session is
// lost, because clients pause after a connect that gets no reply. A handshake that crosses the close costs no pause, because CometD's
// clients repeat their first failed handshake at once.
func (s *webSocket) mustReopen() bool {
	hasWaitingHandshake := len(s.reattach.waitingFrames) > 0 && s.targetSession == ""
	return (s.handshakeAdvices > 0 || hasWaitingHandshake) && s.isUpgradeOutdated()
}

// mustWithholdHandshake reports whether the present server must not get a handshake. That happens if a session ends after the WebSocket has
// followed it there, or if the server has joined while the handshake waited.
func (s *webSocket) mustWithholdHandshake() bool {
	isUpgradeRepeated := s.reattach != nil
	return isUpgradeRepeated && s.isUpgradeOutdated()
}

// countReattach counts that the WebSocket goes on with another server, unless it is going to be closed.
func (s *webSocket) countReattach(why string) {
	if s.state == socketResuming || !s.isUpgradeOutdated() {
		s.b.countReattach(why)
	}
}
