package balancer

import (
	"net"
	"slices"
	"time"
	"unique"

	"github.com/halleycomet/halley/balancer/internal/arrival"
	"github.com/halleycomet/halley/balancer/internal/dialogue"
	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/headers"
	"github.com/halleycomet/halley/balancer/internal/scanner"
	"github.com/halleycomet/halley/balancer/internal/tunnel"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/valyala/fasthttp"
)

const (
	// maxUpgrade is the longest upgrade request that is kept for the next comet, in bytes.
	maxUpgrade = 4 << 10
	// maxFirst is how much of a client's first message is held back until it is clear which comet gets it.
	maxFirst = 8 << 10
	// maxSocketMoves is how often a WebSocket survives the loss of its comet within movesWindow.
	maxSocketMoves = 3
	movesWindow    = time.Minute
	// maxSearches is how often in a row a WebSocket may be redirected, to the comet of its session or with a
	// handshake that was denied or not answered.
	maxSearches = 3
)

// webSocket is a client's WebSocket that stays open when its comet is lost, drains, or does not have the client's
// session. The client is told that its session is lost, and handshakes again. Its upgrade request is then routed and
// sent once more like any other request (see handoff), and the next tunnel begins with the handshake.
//
// The client's first message is held back, because it may show that the WebSocket belongs to another comet.
type webSocket struct {
	// Fixed after construction.
	b       *Balancer
	upgrade string                // the head of the request, as the client sent it
	terms   unique.Handle[string] // what the client and its first comet negotiated
	opened  int64                 // when the client sent it, in Unix milliseconds
	from    net.Addr
	over    *clientTLS

	// Owned in turn by the loop of its tunnel, the loop in which it waits, and the request that repeats its upgrade.
	talk    dialogue.Dialogue
	owner   *tunnelOwner // of the current tunnel
	first   []byte       // the client's first bytes, until it is settled which comet gets them; then see keepHandshake
	to      string       // the clientId of the session to continue with; empty for a new session
	moving  *moveState   // nil until it first leaves a comet
	settled bool         // the current comet gets the client's messages
	orphan  bool         // the first message is for a session whose comet is down, or that the balancer has ended
	used    bool         // it has carried a session, so what its upgrade says may be out of date
	resumes bool         // the session that it had on its last comet goes on at any other
	stale   bool         // a handshake was refused after that: the WebSocket is to be closed
	told    uint8        // how often the client was advised to handshake since it lost its comet
	sought  uint8        // redirects in a row
}

// moveState is what a WebSocket needs only once it leaves a comet, which most never do.
type moveState struct {
	last    []byte              // frames for the client if the comet that closed with 1000 turns out to have stopped
	lost    []fleet.Incarnation // former comets; late messages for sessions there do not lead back to them
	origin  *fleet.Decision     // the comet that it has left for the comet of its session, until that accepts it
	moves   recentMoves
	browser key  // by the cookie that the client has; it gets none from a repeated upgrade
	returns bool // it was not accepted, and goes back to origin
}

// prepareMove makes sure that s.moving is set.
func (s *webSocket) prepareMove() {
	if s.moving == nil {
		s.moving = &moveState{browser: s.owner.browser}
	}
}

// recentMoves are the times of a WebSocket's last moves, oldest first.
type recentMoves []time.Time

// allow records a move, unless there have been too many lately.
func (m *recentMoves) allow(now time.Time) bool {
	*m = slices.DeleteFunc(*m, func(at time.Time) bool { return now.Sub(at) >= movesWindow })
	if len(*m) == maxSocketMoves {
		return false
	}
	*m = append(*m, now)
	return true
}

// movable reports whether the WebSocket of an upgrade can go on with another comet.
func (b *Balancer) movable(ctx *fasthttp.RequestCtx) bool {
	h := &ctx.Request.Header
	return b.fast != nil && b.loops != nil && clientOf(ctx.Conn()) != nil && len(h.RequestURI())+len(h.RawHeaders()) < maxUpgrade
}

// termsOf is what the answer to an upgrade says about the frames that follow.
func termsOf(head []byte) unique.Handle[string] {
	return unique.Make(upstream.Header(head, "Sec-WebSocket-Protocol") + "\n" + upstream.Header(head, "Sec-WebSocket-Extensions"))
}

// joins attaches a request's WebSocket to its next tunnel. It returns nil if the WebSocket cannot outlive the tunnel,
// because the client's messages cannot be read.
func (b *Balancer) joins(rq *request, o *tunnelOwner, head []byte) *webSocket {
	if !rq.Movable {
		return nil
	}
	negotiated, known := wsframe.ReadNegotiated(upstream.Header(head, "Sec-WebSocket-Extensions"))
	talk, ok := dialogue.New(negotiated)
	if !known || !ok {
		return nil
	}
	s := rq.waits.socket
	if s == nil {
		c := clientOf(rq.ctx.Conn())
		s = &webSocket{b: b, upgrade: string(upgradeOf(&rq.ctx.Request.Header)), terms: termsOf(head), opened: rq.waits.arrived.UnixMilli(), from: c.from}
		if c.over != nil {
			s.over = c.over.clientTLS
		}
	} else {
		s.moving.lost = slices.DeleteFunc(s.moving.lost, func(i fleet.Incarnation) bool { return i == o.comet.Incarnation() })
		s.moving.origin, s.moving.returns = nil, false
	}
	s.talk, s.owner, s.settled, s.first, s.told = talk, o, false, nil, 0
	return s
}

// upgradeOf is the head of an upgrade as the client sent it, without the empty line at its end.
func upgradeOf(h *fasthttp.RequestHeader) []byte {
	raw := h.RawHeaders()
	head := make([]byte, 0, len(h.Method())+len(h.RequestURI())+len(raw)+len("  HTTP/1.1\r\n\r\n"))
	head = append(append(head, h.Method()...), ' ')
	head = append(append(head, h.RequestURI()...), " HTTP/1.1\r\n"...)
	for name, value, rest := headers.Next(raw); len(name) > 0; name, value, rest = headers.Next(rest) {
		head = headers.AppendLine(head, string(name), value)
	}
	return head
}

// FromClient implements tunnel.Mover.
func (s *webSocket) FromClient(p []byte, now time.Time, mayLeave bool) (v tunnel.Verdict) {
	if len(p) == 0 {
		return v
	}
	idle := s.talk.Idle()
	said := s.talk.Said(p, now, !s.settled)
	v.Pass, v.Later, v.Work = p[:said.Read], p[said.Read:], said.Work
	if s.settled {
		s.keepHandshake(v.Pass, idle && said.Ended == 1)
		s.noteConnect()
		return v
	}
	if s.to = ""; said.First != nil {
		s.to = s.belongs(said.First)
		s.owner.mayPoll.Store(!has(said.First, bayeux.MetaHandshake))
		if s.owner.mayPoll.Load() && len(said.First) > 0 && scanner.SeemsFayes(&said.First[0]) {
			s.owner.fixed.Store(true) // it handshakes over HTTP, and is placed by address
		}
	}
	v.Leaves = (s.to != "" || s.orphan) && mayLeave && s.sought < maxSearches
	undecided := said.Ended == 0 && s.talk.Readable()
	if v.Leaves || undecided && !s.talk.Between() && len(s.first)+len(v.Pass) < maxFirst {
		if v.Leaves {
			s.sought++
		}
		s.first, v.Pass = append(s.first, v.Pass...), nil
		return v
	}
	if s.first != nil {
		v.Pass, s.first = append(s.first, v.Pass...), nil
	}
	if undecided && s.talk.Between() { // only pings and pongs
		return v
	}
	s.settled, s.orphan, s.to = true, false, ""
	s.keepHandshake(v.Pass, said.Ended == 1)
	s.noteConnect()
	return v
}

// keepHandshake keeps the frames that the client has just sent, if they are a single message, a handshake. As over
// HTTP, it can then be repeated at another comet. Its reply, or anything else from the client, ends that.
func (s *webSocket) keepHandshake(frames []byte, single bool) {
	if single && len(frames) <= maxFirst && s.sought < maxSearches && s.talk.Handshaking() {
		s.first = slices.Clone(frames)
	} else {
		s.first, s.sought = nil, 0
	}
}

func (s *webSocket) keepsHandshake() bool { return s.settled && s.first != nil }

// deniedHere reports whether p denies the kept handshake, and another comet should get it. A comet does that when it is
// leaving or full, and the client would only try again on the same WebSocket.
func (s *webSocket) deniedHere(p []byte) bool {
	if s.b.isStopping() {
		return false
	}
	d := wsframe.Decoder{Limit: maxDenial, Server: true} // denials are too short to be compressed
	m, rest, err := d.Next(p)
	c := s.owner.comet.Current()
	why := readDenial(m.Payload, c.Gossips)
	if err != nil || why == notDenied {
		return false
	}
	s.b.fleet.Denied(c, why == deniedLeaving)
	if len(rest) > 0 || why == deniedFull && !s.b.fleet.Snapshot().HasBetter(c) {
		return false
	}
	s.sought++
	s.b.countMove(movedDenied)
	return true
}

// belongs returns the clientId of messages for a living comet that is not the present one. It notes if their session is lost.
func (s *webSocket) belongs(messages []bayeux.Message) (clientID string) {
	s.orphan = false
	facts := scanner.FactsOf(messages)
	if facts.Handshake || facts.ClientID == "" {
		return ""
	}
	switch c := s.b.fleet.Owner(facts.ClientID); {
	case s.b.ended.has(facts.ClientID):
		s.orphan = true
		return ""
	case c == nil, s.moving != nil && slices.ContainsFunc(s.moving.lost, func(i fleet.Incarnation) bool { return i.Has(c, facts.ClientID) }):
		return ""
	case !c.Lives():
		s.orphan = true
		return ""
	case s.owner != nil && c.Current() == s.owner.comet.Current():
		return ""
	}
	return facts.ClientID
}

// FromComet implements tunnel.Mover.
func (s *webSocket) FromComet(p []byte, mayLeave bool) tunnel.Verdict {
	if s.keepsHandshake() && mayLeave && s.deniedHere(p) {
		return tunnel.Verdict{Leaves: true}
	}
	news := s.talk.Heard(p)
	s.noteSession()
	if news.Refused {
		s.b.noteHandshake(s.owner.client, s.owner.comet, arrival.Denied)
	}
	if news.Refused && s.used && mayLeave {
		// The token of the upgrade may have expired. On a new WebSocket the client sends a fresh one, or is refused for good.
		s.stale = true
		return tunnel.Verdict{Leaves: true}
	}
	if news.Began != "" {
		s.used = true
		s.b.noteHandshake(s.owner.client, s.owner.comet, arrival.Accepted)
		s.owner.comet.Began(news.Began)
		if !s.owner.comet.Gossips {
			s.b.stickTable.Learn(news.Began, s.owner.comet.NameTag)
		}
	}
	if s.keepsHandshake() && !s.talk.Handshaking() {
		s.first, s.sought = nil, 0
	}
	return tunnel.Verdict{Work: news.Work}
}

// noteConnect notes that the client has sent a /meta/connect, if it has. Like a poll, that keeps its session in the stick
// table, so that its next WebSocket finds it.
func (s *webSocket) noteConnect() {
	id, unseen := s.talk.Connected()
	if id == "" {
		return
	}
	s.used = true
	s.noteSession()
	s.owner.mayPoll.Store(false)
	switch {
	case s.owner.comet.Gossips:
	case unseen:
		s.b.stickTable.Claim(id, s.owner.comet.NameTag)
	default:
		s.b.stickTable.Renew(id, s.owner.comet.NameTag)
	}
}

// noteSession tells a rebalancing whether the WebSocket has a session.
func (s *webSocket) noteSession() {
	if has := s.talk.HasSession(); has != s.owner.inSession.Load() {
		s.owner.inSession.Store(has)
	}
}
