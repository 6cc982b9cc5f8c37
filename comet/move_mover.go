package comet

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"
	"golang.org/x/time/rate"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet/internal/move"
	"github.com/halleycomet/halley/internal/loglimit"
	"github.com/halleycomet/halley/internal/sessionnote"
	"github.com/halleycomet/halley/internal/web/movewire"
)

// mover is a comet's part in all moves: it keeps their tables and counts, and exchanges their messages with the other comets.
// A nil *mover moves nothing.
type mover struct {
	// Fixed after construction.
	srv      *Server
	cluster  move.Cluster[*Session]
	key      string
	started  time.Time
	searches *rate.Limiter // counts the claims that are sent for sessions of which nothing is known
	endings  *rate.Limiter // counts the requests to end such sessions, which must get through when searches do not
	results  *prometheus.CounterVec

	hasReleased atomic.Bool  // a session of this comet may be elsewhere
	pending     atomic.Int64 // departures that have not ended
	lastClaim   atomic.Uint64
	warnings    loglimit.Limiter

	mu sync.Mutex // a leaf
	// Guarded by mu.
	departures map[string]*sessionMove // also for a while after their end, to say where the session has gone
	arrivals   map[string]*arrival
	departed   map[movewire.Reason]int64
	leavers    map[string]bool // the comets that are about to close their links
}

// enableMoves lets sessions move between this comet and others, unless cluster is nil.
func (s *Server) enableMoves(cluster move.Cluster[*Session]) {
	if cluster == nil {
		return
	}
	s.mover = &mover{
		srv: s, cluster: cluster, key: cluster.Key(), started: time.Now(),
		searches: rate.NewLimiter(searchRate, searchRate), endings: rate.NewLimiter(searchRate, searchRate),
		departures: map[string]*sessionMove{}, arrivals: map[string]*arrival{}, departed: map[movewire.Reason]int64{},
		leavers: map[string]bool{},
		results: prometheus.NewCounterVec(prometheus.CounterOpts{
			Namespace: "halley", Subsystem: "comet", Name: "moves_total",
			Help: "Sessions that were to leave (out) or arrive (in), by result: continued, or why the client had to handshake.",
		}, []string{"direction", "result"}),
	}
	s.mover.results.WithLabelValues(directionOut, string(movewire.Continued))
	s.mover.results.WithLabelValues(directionIn, string(movewire.Continued))
	s.stats.optional = append(s.stats.optional, s.mover.results)
	cluster.SetComet(s.mover)
}

const directionOut, directionIn = "out", "in"

func (m *mover) countDeparture(result movewire.Reason) {
	m.results.WithLabelValues(directionOut, string(result)).Inc()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.departed[result]++
}

// report says what has become of the sessions that were to leave, and how long those that are left may pause.
func (m *mover) report() movewire.Result {
	pause := m.longestPollPause()
	pending := m.pending.Load() // before the counts, so that a departure that ends now is in one of the two
	m.mu.Lock()
	defer m.mu.Unlock()
	return movewire.Result{Departures: maps.Clone(m.departed), Pending: pending, PollPause: &pause}
}

// longestPollPause returns the value of [movewire.Result.PollPause].
func (m *mover) longestPollPause() (longest time.Duration) {
	for _, s := range m.srv.sessions.all() {
		if !s.isClient() {
			continue
		}
		s.mu.Lock()
		if s.viaBalancer && s.sock == nil {
			longest = max(longest, s.lifetimeLocked())
		}
		s.mu.Unlock()
	}
	return longest
}

// DeliverVia implements [move.Comet].
func (m *mover) DeliverVia(origin, sender string, message *bayeux.Message) {
	m.srv.deliverForwarded(origin, sender, message)
}

// Takes implements [move.Comet].
func (m *mover) Takes(session *Session, origin string) bool {
	mv := session.move.Load()
	return mv == nil || mv.takes(origin)
}

// Receive implements [move.Comet].
func (m *mover) Receive(from string, data bayeux.RawJSON) {
	message := new(move.Message)
	if err := json.Unmarshal([]byte(data), message); err != nil {
		m.warnings.Log(m.srv.log, zap.WarnLevel, "another comet has sent a malformed message about a move", zap.Error(err))
		return
	}
	session, departure, arrival := m.lookUp(message.Session)
	switch message.Kind {
	case move.Claim:
		if message.Leaves {
			m.answerLeaver(from, message)
		} else {
			m.answerClaim(from, message, session, departure)
		}
	case move.Withdraw:
		if departure != nil {
			departure.noteWithdrawal(from, message)
		}
	case move.Cut:
		noteMark(session, from)
		m.sendMarks(session, message.Session, from, message.To)
	case move.Mark:
		noteMark(session, from)
	case move.Ready, move.Done:
		if departure != nil {
			departure.record(from, message)
		}
	case move.End:
		m.endByRequest(session, departure, arrival, message.Reason.OrEnded())
	default:
		isAwaited := arrival != nil && arrival.recordAnswer(from, message)
		if !isAwaited && message.Kind == move.Offered {
			m.send(m.peers()[from], &move.Message{Kind: move.Withdraw, Session: message.Session, Claim: message.Claim, Reason: movewire.Timeout})
		}
	}
}

// lookUp returns what this comet has of a client's session. Each result may be nil.
func (m *mover) lookUp(id string) (found *session, departure *sessionMove, a *arrival) {
	found = (*session)(m.srv.Session(id))
	m.mu.Lock()
	defer m.mu.Unlock()
	if found == nil {
		return nil, m.departures[id], m.arrivals[id]
	}
	if mv := found.move.Load(); mv != nil && !mv.arrives {
		departure = mv
	}
	return found, departure, m.arrivals[id]
}

func noteMark(session *session, origin string) {
	if session == nil {
		return
	}
	if mv := session.move.Load(); mv != nil {
		mv.noteMark(origin)
	}
}

// sendMarks sends this comet's mark to the old and the new comet of a move, between two messages of its own.
func (m *mover) sendMarks(own *session, id string, to ...string) {
	peers := m.peers()
	m.putMarks(own, &move.Message{Kind: move.Mark, Session: id}, func(yield func(*session) bool) {
		for _, id := range to {
			if peer := peers[id]; peer != nil && !yield(peer) {
				return
			}
		}
	})
}

// putMarks queues a mark for other comets, and notes it in this comet's own session, if there is one. No broadcast and no
// message to a user is under way meanwhile, so each is on the same side of the mark for all. The result is that of BetweenSends.
func (m *mover) putMarks(own *session, mark *move.Message, to func(func(*session) bool)) (awaitEarlierSends func()) {
	out := encodeForPeers(mark)
	var full []overflow
	awaitEarlierSends = m.cluster.BetweenSends(func() {
		m.srv.channels.mu.Lock()
		defer m.srv.channels.mu.Unlock()
		noteMark(own, "")
		for peer := range to {
			if why, ok := peer.enqueue(out); !ok {
				full = append(full, overflow{peer, why, out})
			}
		}
	})
	for _, o := range full {
		m.srv.handleOverflow(o.session, o.why, o.message)
	}
	return awaitEarlierSends
}

// cometIDAttribute is the attribute of a peer's session that has its Oort ID.
const cometIDAttribute = "halley.cometID"

// peers returns the sessions of the comets that take part in moves, by their Oort IDs.
func (m *mover) peers() map[string]*session {
	peers := map[string]*session{}
	for _, peer := range m.srv.channels.subscribersOf(move.Channel) {
		id, _ := peer.asPublic().Attribute(cometIDAttribute).(string)
		if other := peers[id]; other == nil || other.created <= peer.created {
			peers[id] = peer
		}
	}
	return peers
}

func encodeForPeers(message *move.Message) *outgoing {
	data, _ := json.Marshal(message) // it has nothing that can fail
	return newOutgoing(move.Channel, slices.Concat([]byte(`{"channel":"`+move.Channel+`","data":`), data, []byte("}")), 0)
}

// send queues a message for another comet, which may be nil. If it does not arrive, the move runs out of time.
func (m *mover) send(peer *session, message *move.Message) {
	if peer == nil {
		return
	}
	out := encodeForPeers(message)
	if why, ok := peer.enqueue(out); !ok {
		m.srv.handleOverflow(peer, why, out)
	}
}

// sendWhole sends an offer or a state to the new comet. It waits for room, because a full queue would end the link.
func (m *mover) sendWhole(ctx context.Context, mv *sessionMove, to claimant, kind move.Kind, whole any) movewire.Reason {
	data, err := json.Marshal(whole)
	peer := m.peers()[to.id]
	switch {
	case err != nil || len(data) > move.MaxSize:
		return movewire.Unsupported
	case peer == nil:
		return movewire.Link
	}
	for part := range slices.Chunk(data, move.PartSize) {
		if why := m.await(ctx, mv, func() bool { return m.srv.PeerHasRoom(peer.id, 2*len(part)) }); why != "" {
			return why
		}
		m.send(peer, &move.Message{Kind: kind, Session: mv.id, Claim: to.claim, Part: part, Size: len(data)})
	}
	return ""
}

// endEverywhere ends a session wherever it is. A client whose subscribe was refused or dropped must not go on as if nothing had happened.
func (m *mover) endEverywhere(id string, why movewire.Reason) {
	session, departure, arrival := m.lookUp(id)
	m.endByRequest(session, departure, arrival, why)
	for _, peer := range m.peers() {
		m.send(peer, &move.Message{Kind: move.End, Session: id, Reason: why})
	}
}

// endUnknownSession is endEverywhere for a clientId that may be invented.
func (m *mover) endUnknownSession(id string) {
	if isReal := m.srv.Session(id) != nil; isReal || m.endings.AllowN(time.Now(), len(m.peers())) {
		m.endEverywhere(id, movewire.Subscription)
	}
}

// endByRequest ends what lookUp has found.
func (m *mover) endByRequest(session *session, departure *sessionMove, a *arrival, why movewire.Reason) {
	if a != nil {
		a.failForGood(why)
	}
	if departure != nil {
		departure.fail(why)
	}
	// With both strict settings, knowing a clientId gives no power over its session.
	isClientIDEnough := m.srv.cfg.TrustClientSession || !m.srv.cfg.RequireHandshakePerConnection
	if session != nil && isClientIDEnough {
		m.srv.endUnmovedSession(session)
	}
}

// endUnmovedSession ends a session whose move has failed, so that its client handshakes.
func (s *Server) endUnmovedSession(session *session) {
	sessionnote.SetEndReason(session.asPublic(), sessionnote.Drained)
	session.expire(DropLeaving)
}

// noteSessionEnd makes the move of a session that has ended fail, unless that end is its success.
func (s *session) noteSessionEnd(why Cause) {
	switch mv := s.move.Load(); {
	case mv == nil, why == CauseMoved:
	case why == CauseServer:
		mv.fail(movewire.LoggedOut)
	default:
		mv.fail(movewire.Ended)
	}
}
