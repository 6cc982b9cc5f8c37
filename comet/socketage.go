package comet

import (
	"strconv"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/web/endpoint"
)

// maxUpgradeAge is how long the headers of an upgrade are taken to be what its client would send now.
const maxUpgradeAge = 10 * time.Second

// upgradeKey is the key of a handshake's value: when its upgrade was sent, or the zero time if that is out of date.
type upgradeKey struct{}

// HeadersSent returns when the client sent the headers and cookies of a handshake. Over WebSocket they are those of the
// upgrade. They are current only for the first handshake, and for 10 s, also if a balancer has moved the socket. Later, the
// browser may belong to another user: the time is then that of [Message.Arrived]. See [Decision.NewConnection].
func (m *Message) HeadersSent() (at time.Time, current bool) {
	at, upgraded := m.Value(upgradeKey{}).(time.Time)
	if at.IsZero() {
		return m.Arrived(), !upgraded
	}
	return at, true
}

// dateHandshake gives a handshake on k what HeadersSent needs.
func (k *socket) dateHandshake(m *Message) {
	if k.used || time.Since(k.upgraded) >= maxUpgradeAge {
		k.upgraded = time.Time{}
	}
	m.SetValue(upgradeKey{}, k.upgraded)
}

// upgradeTime returns when the client sent an upgrade, or the zero time if a balancer says that it is out of date.
func upgradeTime(h *fasthttp.RequestHeader) time.Time {
	var age time.Duration
	for _, value := range h.PeekAll(endpoint.UpgradeAge) {
		ms, err := strconv.ParseUint(string(value), 10, 32)
		if err != nil {
			return time.Time{}
		}
		age = max(age, time.Duration(ms)*time.Millisecond)
	}
	return time.Now().Add(-age)
}

// askForNewConnection closes k instead of replying to a handshake. Clients repeat that on a new WebSocket.
func (k *socket) askForNewConnection() {
	k.close(wsframe.PolicyViolation, "handshake on a new connection")
}
