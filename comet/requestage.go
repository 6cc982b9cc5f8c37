package comet

import (
	"strconv"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/web/endpoint"
)

const (
	// maxUpgradeAge is how long the headers of an upgrade are taken to be what its client would send now.
	maxUpgradeAge = 10 * time.Second
	// maxTransit is how long a request that has met trouble may be under way after a balancer has written its age.
	maxTransit = 10 * time.Second
)

// requestAge is how old the headers of a request or upgrade are.
type requestAge struct {
	sent time.Time
	late bool // a balancer has delayed or repeated it
	used bool // its WebSocket has had a session at another comet
}

// outdatedKey marks a handshake whose upgrade is out of date.
type outdatedKey struct{}

// HeadersSent returns when the client sent the headers and cookies of a handshake. Over WebSocket they are those of the
// upgrade. They are current only for the first handshake, and for 10 s, also if a balancer has moved the socket. Later, the
// browser may belong to another user: the time is then that of [Message.Arrived]. See [Decision.NewConnection].
func (m *Message) HeadersSent() (at time.Time, current bool) {
	if m.Value(outdatedKey{}) != nil {
		return m.Arrived(), false
	}
	return m.age().sent, true
}

// HeadersNotBefore returns the earliest time at which the client may have sent the headers, current or not. It has a margin
// of 10 s if a balancer has delayed or repeated them. Credentials in them say nothing about a logout since then.
func (m *Message) HeadersNotBefore() time.Time {
	age := m.age()
	if age.late {
		return age.sent.Add(-maxTransit)
	}
	return age.sent
}

func (m *Message) age() requestAge {
	if m.request == nil {
		return requestAge{sent: m.Arrived()}
	}
	return m.request.age
}

// dateHandshake gives a handshake on k what HeadersSent needs.
func (k *socket) dateHandshake(m *Message) {
	if age := m.age(); k.used || age.used || time.Since(age.sent) >= maxUpgradeAge {
		m.SetValue(outdatedKey{}, true)
	}
}

// readAge dates a request that has just arrived.
func readAge(h *fasthttp.RequestHeader) requestAge {
	age := requestAge{sent: time.Now()}
	for _, line := range h.PeekAll(endpoint.RequestAge) {
		age.late = true
		for value := range strings.SplitSeq(string(line), ",") {
			if ms, err := strconv.ParseUint(strings.TrimSpace(value), 10, 40); err == nil {
				age.sent = age.sent.Add(-time.Duration(ms) * time.Millisecond)
			} else {
				age.used = true
			}
		}
	}
	return age
}

// askForNewConnection closes k instead of replying to a handshake. Clients repeat that on a new WebSocket.
func (k *socket) askForNewConnection() {
	k.close(wsframe.PolicyViolation, "handshake on a new connection")
}
