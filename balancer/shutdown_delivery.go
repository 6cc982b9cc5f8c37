package balancer

import (
	"bufio"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/valyala/fasthttp"
	"go.uber.org/zap"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/headers"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/web/endpoint"
)

// A stopping balancer leaves no silent gap in a session. It waits until each WebSocket's client has answered the close, which
// proves that the client has read everything. When the stop time is over, it ends the sessions of the other clients, unless
// they use acknowledgements. Those clients then handshake, and so know that they may have missed messages.

// endingTimeout limits the time for ending the session of a client that was cut off.
const endingTimeout = time.Second

// lastDeliveries is the state of that wait. It is safe for any goroutine.
type lastDeliveries struct {
	isTimeUp atomic.Bool
	cutOff   atomic.Int64 // This counts the sessions that are to be ended.
	settled  atomic.Int64 // This counts those of them for which nothing is left to do.
}

// carriedSession is the session of the last connect on a WebSocket. The zero value means that there is none.
type carriedSession struct {
	clientID     string
	comet        *fleet.Comet // The session may have left this comet since.
	acknowledges bool
}

// movingSession is the session of a WebSocket that is in the handler, on its way to the next comet.
type movingSession struct {
	carriedSession
	upgrade string
}

// movingSessions returns the sessions of the WebSockets whose repeated upgrades have not led to a tunnel yet.
func (s *connSet) movingSessions() (all []*movingSession) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for conn := range s.set {
		if c := clientConnOf(conn); c != nil && hasNoTunnel(c) && c.movingSession.Load() != nil {
			all = append(all, c.movingSession.Load())
		}
	}
	return all
}

// awaitsDelivery reports whether the balancer is stopping, and still has time to wait for the client of a session.
func (b *Balancer) awaitsDelivery(s carriedSession) bool {
	return s.clientID != "" && b.isStopping() && !b.deliveries.isTimeUp.Load()
}

// carriedSession returns the session that the tunnel carries, and the head of the upgrade if that was kept.
func (o *tunnelOwner) carriedSession() (s carriedSession, upgrade string) {
	switch {
	case o.isDetached:
	case o.socket != nil:
		return o.socket.carried, o.socket.upgrade
	case o.opaque != nil:
		return o.opaque.carried, ""
	}
	return carriedSession{}, ""
}

// AwaitsDelivery implements tunnel.Owner.
func (o *tunnelOwner) AwaitsDelivery() bool {
	s, _ := o.carriedSession()
	return o.b.awaitsDelivery(s)
}

// OnCutOff implements tunnel.Owner.
func (o *tunnelOwner) OnCutOff() { o.b.endCutOffSession(o.carriedSession()) }

// endCutOffSession ends a session that would otherwise continue with a gap because of the stop. It does not block.
func (b *Balancer) endCutOffSession(s carriedSession, upgrade string) {
	if s.clientID == "" || s.acknowledges || !b.isStopping() {
		return
	}
	b.deliveries.cutOff.Add(1)
	go func() {
		defer b.deliveries.settled.Add(1)
		if b.fleet.MoveKey(s.comet) != "" {
			b.endSessionAtComets(s.clientID, endingTimeout, s.comet.Current())
		} else if err := b.disconnectOverSocket(s, upgrade); err != nil {
			b.log.Warn("could not end the session of a slow client; it may miss messages", zap.String("comet", s.comet.Name), zap.Error(err))
		}
	}()
}

// awaitSessionEndings waits for the goroutines of endCutOffSession.
func (b *Balancer) awaitSessionEndings() {
	for b.deliveries.settled.Load() < b.deliveries.cutOff.Load() {
		time.Sleep(clientsTick)
	}
	if n := b.deliveries.cutOff.Load(); n > 0 {
		b.log.Warn("some WebSocket clients did not read everything within stop-time; they have to handshake", zap.Int64("sessions", n))
	}
}

// disconnectOverSocket ends a session at any Bayeux server. It uses a new WebSocket, as the client would for continuing the
// session. Over HTTP, CometD would find the session only by a cookie.
func (b *Balancer) disconnectOverSocket(s carriedSession, upgrade string) error {
	deadline := time.Now().Add(endingTimeout)
	out := &upstream.Request{Head: b.ownUpgradeHead(s.comet, upgrade), Wait: endingTimeout, NeedsNewConn: true}
	w, fail := backendOf(s.comet).pool.RoundTrip(out, true, endingTimeout, func() *upstream.Failure { return nil })
	if fail != nil {
		return fail
	}
	defer w.Close()
	defer time.AfterFunc(time.Until(deadline), func() { w.Conn.Close() }).Stop()
	br := getReader(w)
	defer putReader(br)
	response, _, err := upstream.NextUpgrade(br)
	if err != nil {
		return fmt.Errorf("read response to upgrade: %w", err)
	}
	if response.Status != fasthttp.StatusSwitchingProtocols {
		return fmt.Errorf("HTTP status %d", response.Status)
	}
	text := fmt.Appendf(nil, `[{"id":"bye","channel":"/meta/disconnect","clientId":%s}]`, bayeux.String(s.clientID))
	disconnect := wsframe.Masked(wsframe.Message{Op: wsframe.OpText, Payload: text})
	if _, err := w.Conn.Write(slices.Concat(disconnect, wsframe.MaskedClose(wsframe.Normal))); err != nil {
		return fmt.Errorf("send disconnect: %w", err)
	}
	_, _ = io.Copy(io.Discard, br) // Closing before the server does could discard the disconnect.
	return nil
}

// ownUpgradeHead returns an upgrade request with the target and the credentials of the client's upgrade, which may be empty.
func (b *Balancer) ownUpgradeHead(c *fleet.Comet, upgrade string) []byte {
	var client fasthttp.RequestHeader
	if upgrade == "" || client.Read(bufio.NewReaderSize(strings.NewReader(upgrade+"\r\n"), 2*maxUpgrade)) != nil {
		client.SetRequestURI(b.conf().Path)
		client.SetHost(c.Addr)
	}
	head := fmt.Appendf(nil, "GET %s HTTP/1.1\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n", client.RequestURI())
	head = headers.AppendLine(head, wsframe.HeaderVersion, []byte(wsframe.Version))
	head = headers.AppendLine(head, wsframe.HeaderKey, []byte("AAAAAAAAAAAAAAAAAAAAAA=="))
	head = headers.AppendLine(head, endpoint.ProxiedHeader, []byte("1"))
	for _, name := range []string{"Host", "Origin", "Cookie", "Authorization", "Sec-WebSocket-Protocol"} {
		if value := client.Peek(name); len(value) > 0 {
			head = headers.AppendLine(head, name, value)
		}
	}
	return append(head, "\r\n"...)
}
