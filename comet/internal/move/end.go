package move

import (
	"time"

	"github.com/halleycomet/halley/internal/web/movewire"
)

// This file ends a session wherever it is, and with it any move.

// EndEverywhere ends a session wherever it is. A client whose subscribe was refused or dropped must not go on as if nothing had happened.
func (m *Mover) EndEverywhere(id string, why movewire.Reason) {
	session, departure, arrival := m.lookUp(id)
	m.endByRequest(session, departure, arrival, why)
	for _, peer := range m.owner.Peers() {
		m.send(peer, &message{Kind: kindEnd, Session: id, Reason: why})
	}
}

// EndUnknownSession is EndEverywhere for a clientId that may be invented.
func (m *Mover) EndUnknownSession(id string) {
	if isReal := m.owner.Session(id) != nil; isReal || m.endings.AllowN(time.Now(), len(m.owner.Peers())) {
		m.EndEverywhere(id, movewire.Subscription)
	}
}

// endByRequest ends what lookUp has found.
func (m *Mover) endByRequest(session Session, departure *Move, a *arrival, why movewire.Reason) {
	if a != nil {
		a.failForGood(why)
	}
	if departure != nil {
		departure.Fail(why)
	}
	if session != nil && m.cfg.IsClientIDEnough {
		session.End()
	}
}
