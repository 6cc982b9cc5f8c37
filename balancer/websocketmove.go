package balancer

import (
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/halleycomet/halley/balancer/internal/dialogue"
	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/headers"
	"github.com/halleycomet/halley/balancer/internal/scanner"
	"github.com/halleycomet/halley/balancer/internal/tunnel"
	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/net/contain"
	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/web/endpoint"
	"github.com/valyala/fasthttp"
)

// This file takes a WebSocket from one comet to the next.

// TryMove implements tunnel.Mover.
func (s *webSocket) TryMove(why tunnel.End, code wsframe.Code) (last []byte, ok bool) {
	s.prepareMove()
	if code == wsframe.PolicyViolation && s.keepsHandshake() && len(s.moving.lost) > 0 {
		s.renewTicket()
	}
	now := time.Now()
	// A comet that is going down may still accept the upgrade of a client that it has just lost. That is no second move.
	repeats := s.keepsHandshake() && code != wsframe.Normal
	if s.b.isStopping() || !s.ends(why, code) || !repeats && !s.moving.moves.allow(now) {
		return nil, false
	}
	reply := mayBeRead
	s.resumes = s.b.sharesSessions(s.owner.comet)
	if s.resumes {
		if s.talk.Subscribing() { // no reply would be true, and Faye's client repeats it on its next WebSocket
			return nil, false
		}
		reply = goOnElsewhere
	}
	if last, ok = s.talk.Lost(now, reply); !ok {
		return nil, false
	}
	if repeats {
		s.sought++
		last = nil // the next comet answers the handshake
	} else {
		s.first = nil // talk still has any incomplete message
	}
	if s.moving.lost = append(s.moving.lost, s.owner.comet.Incarnation()); len(s.moving.lost) > maxSocketMoves {
		s.moving.lost = s.moving.lost[1:]
	}
	switch {
	case why != tunnel.None:
		s.b.countMove(why.String())
	case code == wsframe.Normal && s.owner.comet.Current().Open():
		s.moving.last, last = append([]byte{}, last...), nil // see TakeClient
	default:
		s.b.countMove(movedEnded)
	}
	return last, true
}

// renewTicket is for a client that was moved, and whose next comet wants the handshake on a new connection. During a
// rebalancing, its cookie would lead that back to the comet that it has left.
func (s *webSocket) renewTicket() {
	ro := s.b.drains.rebalancer.round.Load()
	if ro == nil || s.moving.browser == 0 {
		return
	}
	ro.mu.Lock()
	defer ro.mu.Unlock()
	if len(ro.tickets) < maxTickets {
		ro.tickets = append(ro.tickets, ticket{to: s.owner.comet.Current(), browser: s.moving.browser, issued: time.Now()})
	}
}

// Reasons for which a WebSocket goes on with another comet, beside those of tunnel.End.
const (
	movedEnded   = "comet_ended" // the comet has ended its connection
	movedSession = "session"     // the client's session is on another comet
	movedDenied  = "denied"      // the comet has denied the handshake, because it is leaving or full
)

func (b *Balancer) countMove(why string) { b.metrics.movedSockets.WithLabelValues(why).Inc() }

// ends reports whether a tunnel ends because of its comet, and not for a reason that the client is to know.
func (s *webSocket) ends(why tunnel.End, code wsframe.Code) bool {
	switch why {
	case tunnel.CometDown, tunnel.CometStuck, tunnel.Draining:
		return true
	case tunnel.Stopping, tunnel.ClientStuck:
		return false
	}
	switch code {
	case 0, wsframe.GoingAway, wsframe.Restart:
		return true
	case wsframe.Normal: // some servers say so when they stop
		c := s.owner.comet.Current()
		return !c.Gossips || !c.Open()
	}
	return false
}

// AwaitsConnect implements tunnel.Mover.
func (s *webSocket) AwaitsConnect() bool { return s.talk.AwaitsConnect() }

// Pong implements tunnel.Mover.
func (s *webSocket) Pong() []byte { return s.talk.Pong() }

// TakeClient implements tunnel.Mover.
func (s *webSocket) TakeClient(client net.Conn, unread []byte) {
	s.prepareMove()
	s.owner.left = true
	tcp, ok := client.(*net.TCPConn)
	if !ok {
		client.Close()
		return
	}
	at := clientSocket{TCPConn: tcp, slot: s.owner.slot.hold(), from: s.from, over: s.over, alone: s, unread: unread}
	comet, reason := s.owner.comet, s.owner.reason
	s.owner = nil
	switch {
	case s.stale:
		s.b.metrics.closed.WithLabelValues(closedRefused).Inc()
		at.last, at.ends = wsframe.Close(wsframe.Restart), true
		s.b.fast.takes(at)
	case s.orphan: // its present comet would refuse a subscribe of Faye's, too
		s.b.countMove(movedSession)
		s.talk.Again()
		s.first, at.unread = nil, slices.Concat(s.first, unread)
		s.b.fast.takes(at)
	case s.to != "":
		s.b.countMove(movedSession)
		s.moving.origin = &fleet.Decision{Comet: comet, Reason: reason}
		s.b.fast.next().serve(at, s.handoff(unread))
	case s.moving.last != nil:
		at.last, s.moving.last = s.moving.last, nil
		c := &clientConn{TCPConn: tcp, clients: s.b.clients, slot: at.slot.hold()}
		s.b.clients.add(c) // so that a stopping balancer waits for it
		go func() {
			if backendOf(comet).refuses() {
				s.b.countMove(movedEnded)
			} else {
				at.last, at.ends = wsframe.Close(wsframe.Normal), true
			}
			s.b.fast.takes(at)
			s.b.clients.remove(c)
		}()
	default:
		s.b.fast.takes(at)
	}
}

// takes parks a WebSocket without a comet in an event loop.
func (ls *fastPath) takes(s clientSocket) {
	if !ls.next().adopt(s, true, nil) {
		s.slot.leave()
		s.Close()
	}
}

// answer replies to what the client says while it has no comet. It returns nil for messages that a comet must get.
func (s *webSocket) answer(messages []bayeux.Message) []byte {
	facts := scanner.FactsOf(messages)
	s.to = s.belongs(messages)
	if s.resumes && !facts.Handshake && !s.orphan {
		s.to = facts.ClientID
	}
	if s.to != "" || facts.Handshake {
		return nil
	}
	if has(messages, bayeux.MetaConnect) {
		s.told = min(s.told+1, maxTold+1)
		s.b.ended.take(facts.ClientID)
	}
	return repliesTo(messages, lostOnSocket)
}

// handoff repeats the upgrade request, followed by the first frames for the next comet. That is told how old the request
// is, since the browser may no longer have its cookies.
func (s *webSocket) handoff(unread []byte) *handoff {
	age := strconv.FormatInt(time.Now().UnixMilli()-s.opened, 10)
	if s.used {
		age += ", " + endpoint.UpgradeUsed
	}
	front := slices.Concat([]byte(s.upgrade+endpoint.RequestAge+": "+age+"\r\n\r\n"), s.first, unread)
	s.first = nil
	return &handoff{front: front, waited: &parked{waiting: waiting{arrived: time.Now(), socket: s}}}
}

// lostOnSocket replies to a message that no comet has read, since its session is lost.
func lostOnSocket(m *bayeux.Message) bayeux.Reply {
	if m.Channel == bayeux.MetaHandshake {
		return refusal(bayeux.ErrorNoComet)(m)
	}
	return sessionLost(m)
}

// mayBeRead replies to a message that a comet has taken, and not answered.
func mayBeRead(m *bayeux.Message) bayeux.Reply {
	if bayeux.KindOf(m.Channel) == bayeux.Meta {
		return lostOnSocket(m)
	}
	return bayeux.ReplyTo(m).Fail(bayeux.ErrorCometLost)
}

// goOnElsewhere is mayBeRead for a session that other servers share. The client's next connect takes it to one of them.
func goOnElsewhere(m *bayeux.Message) bayeux.Reply {
	if m.Channel == bayeux.MetaConnect {
		return goOn(m)
	}
	return mayBeRead(m)
}

// stays answers the messages of a WebSocket for which no comet was found, and parks it until its client sends more.
func (b *Balancer) stays(ctx *fasthttp.RequestCtx, s *webSocket, reply replier) {
	s.moving.origin, s.moving.returns = nil, false
	b.parkSocket(ctx, s, func(early []byte) dialogue.Answers {
		return s.talk.Again().Alone(early, func(messages []bayeux.Message) []byte { return b.refuseOnSocket(messages, reply) })
	})
}

// goBack returns a WebSocket to its first comet, which then gets the client's message and answers it.
func (b *Balancer) goBack(ctx *fasthttp.RequestCtx, s *webSocket) {
	s.moving.returns, s.sought = true, maxSearches
	b.parkSocket(ctx, s, func(early []byte) dialogue.Answers {
		s.first = early
		return dialogue.Answers{Progress: dialogue.Progress{Read: len(early)}}
	})
}

// parkSocket ends a repeated upgrade by returning its WebSocket to an event loop. take gets the frames that no comet has
// read; the loop goes on with those that it leaves.
func (b *Balancer) parkSocket(ctx *fasthttp.RequestCtx, s *webSocket, take func(early []byte) dialogue.Answers) {
	headers.ResetResponse(ctx)
	ctx.HijackSetNoResponse(true)
	ctx.Hijack(func(conn net.Conn) {
		c := clientOf(unwrap(conn))
		defer contain.RecoverMarked(func(p *contain.Panic) { b.panics.report(p); c.Close() })
		early := buffered(conn)
		a := take(early)
		at := c.socket()
		at.slot, at.alone, at.last, at.unread = c.slot.hold(), s, a.Frames, early[a.Read:]
		if a.Ended == dialogue.Unreadable || c.slot != nil && c.slot.yielded.Load() { // another has its place
			at.last, at.ends = append(at.last, wsframe.Close(wsframe.Restart)...), true
		}
		at.ends = at.ends || a.Ended == dialogue.ClientClosed
		if !c.handoff.home.adopt(at, true, nil) {
			c.slot.leave()
			c.Close()
			return
		}
		b.clients.remove(c)
	})
}

// notTaken runs after a repeated upgrade, and acts if no tunnel came of it. A client that was on its way to an existing
// session learns that the session is lost, from its first comet if possible. Any other WebSocket is closed, so that the
// client opens a new one.
func (b *Balancer) notTaken(ctx *fasthttp.RequestCtx, s *webSocket) {
	switch {
	case ctx.Hijacked(), clientOf(ctx.Conn()).letGo.Load():
		return
	case s.moving.origin != nil && !s.moving.returns:
		b.goBack(ctx, s)
		return
	case s.to != "":
		b.stays(ctx, s, sessionLost)
		return
	}
	headers.ResetResponse(ctx)
	ctx.HijackSetNoResponse(true)
	ctx.Hijack(func(conn net.Conn) {
		b.metrics.closed.WithLabelValues(closedRefused).Inc()
		raw := unwrap(conn)
		raw.SetDeadline(time.Now().Add(tunnel.Linger))
		_, _ = raw.Write(wsframe.Close(wsframe.Restart)) // whoever does not take it is gone
		leaveUnread(raw, true)
		raw.Close()
	})
}

// closedRefused is a reason in halley_balancer_tunnels_closed_total, beside those of tunnel.End.
const closedRefused = "refused"
