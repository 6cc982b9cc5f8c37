package seti

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/cluster/oort"
)

const (
	askLookup     = "lookup"
	askDisconnect = "disconnect"
	askExpire     = "expire"
	askPing       = "ping"

	// answerTimeout is the longest wait for other comets.
	answerTimeout = 2 * time.Second
	// maxTransitTime is how long Leave assumes that a message to a user may still be in transit.
	maxTransitTime = 10 * time.Second
)

// answer is what a comet says of its own sessions.
type answer struct {
	ID       uint64        `json:"id"`
	Count    int           `json:"count"`
	Sessions []SessionInfo `json:"sessions,omitempty"`
	Recent   []Event       `json:"recent,omitempty"`
}

// question is what comets are asked about a user.
type question struct {
	ask, user string
	// channel narrows askExpire to a removal from that channel. A comet that does not know the field ends the user's
	// sessions, which removes them too.
	channel string
}

// request is a question to other comets. Seti.mu guards it until awaitAnswers returns. The maps are by URL.
type request struct {
	id      uint64
	ask     string
	awaited map[string]bool
	answers map[string]*answer
	missing map[string]Missing
	done    chan struct{} // closed when the last one that was awaited is settled
}

// newRequest is called with the lock held, and must be followed by awaitAnswers.
func (s *Seti) newRequest(ask string) *request {
	s.lastRequest++
	r := &request{
		id: s.lastRequest, ask: ask, done: make(chan struct{}),
		awaited: map[string]bool{}, answers: map[string]*answer{}, missing: map[string]Missing{},
	}
	s.requests[r.id] = r
	return r
}

func (q question) toJSON(id uint64) bayeux.RawJSON {
	text := bayeux.RawJSON(fmt.Sprintf(`{"id":%d,"ask":"%s","userId":%s}`, id, q.ask, bayeux.String(q.user)))
	if q.channel != "" {
		text = text.With("channel", bayeux.String(q.channel))
	}
	return text
}

// recordAnswer takes a comet's answer, or nil if there will be none.
func (r *request) recordAnswer(url string, a *answer) {
	if !r.awaited[url] {
		return
	}
	if a != nil {
		r.answers[url] = a
		delete(r.missing, url)
	}
	delete(r.awaited, url)
	if len(r.awaited) == 0 {
		close(r.done)
	}
}

// askPeers asks all other comets. Each is missing until it has answered. The lock is held.
func (s *Seti) askPeers(q question) *request {
	r := s.newRequest(q.ask)
	if s.cloud == nil {
		return r
	}
	hears := map[string]bool{} // whether its answer can arrive
	for _, link := range s.cloud.Peers() {
		if link.State != oort.Duplicate && link.State != oort.Closed {
			hears[link.URL] = hears[link.URL] || link.State == oort.Joined || link.State == oort.Joining
			r.missing[link.URL] = Missing{Comet: link.URL, Reason: Unreachable}
		}
	}
	text := q.toJSON(r.id)
	for url, p := range s.peers {
		m := Missing{Comet: url, Reason: Unreachable, Present: p.hasUser(q.user)}
		switch asked := s.cloud.Send(url, channelRequests, text) == nil; {
		case asked && hears[url]:
			m.Reason, r.awaited[url] = Silent, true
		case !asked && hears[url] && !p.isHalley:
			m.Reason = Unsupported
		}
		r.missing[url] = m
	}
	return r
}

func (s *Seti) awaitAnswers(ctx context.Context, r *request) {
	s.mu.RLock()
	waiting := len(r.awaited) > 0
	s.mu.RUnlock()
	if waiting {
		select {
		case <-r.done:
		case <-ctx.Done():
		case <-time.After(answerTimeout):
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.requests, r.id)
}

// receiveRequest handles a question or an answer.
func (s *Seti) receiveRequest(from oort.Member, data bayeux.RawJSON) {
	var id uint64
	if json.Unmarshal([]byte(data.Field("id")), &id) != nil {
		s.drops.count(dropMalformed, from.URL)
		return
	}
	switch ask := data.Field("ask").Text(); ask {
	case askLookup, askDisconnect, askExpire, askPing:
		a := s.executeLocally(question{ask, data.Field("userId").Text(), data.Field("channel").Text()})
		a.ID = id
		if text, err := bayeux.JSON(a); err != nil || s.cloud.Send(from.URL, channelRequests, text) != nil {
			s.drops.count(dropUnreachable, from.URL)
		}
	case "":
		if id >= firstCheckpoint {
			s.cloud.NoteCheckpoint(from, id)
		} else {
			s.receiveAnswer(from.URL, id, data)
		}
	default:
		s.drops.count(dropMalformed, from.URL)
	}
}

func (s *Seti) receiveAnswer(from string, id uint64, data bayeux.RawJSON) {
	// Arrays, since a slice would grow by a whole SessionInfo for every "{}," that is sent.
	var read struct {
		Count    int
		Sessions [MaxSessions]*SessionInfo
		Recent   [maxEventsPerUser]*Event
	}
	if json.Unmarshal([]byte(data), &read) != nil || read.Count < 0 {
		s.drops.count(dropMalformed, from)
		return
	}
	a := &answer{Count: read.Count}
	for _, info := range read.Sessions {
		if info != nil {
			a.Sessions = append(a.Sessions, *info)
		}
	}
	for _, event := range read.Recent {
		if event != nil {
			a.Recent = append(a.Recent, *event)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if r := s.requests[id]; r != nil {
		r.recordAnswer(from, a)
	}
}

// Leave makes later calls of Send, Lookup, Disconnect and RemoveFrom fail with [ErrLeft]. Then it waits until the other comets have
// read the messages to users that they were sent: until ctx ends, and at most 2 s. Call it before the cloud stops, since
// they discard what arrives after its goodbye.
func (s *Seti) Leave(ctx context.Context) {
	s.mu.Lock()
	s.left = true
	r := s.newRequest(askPing)
	for url, p := range s.peers {
		if time.Since(time.UnixMilli(p.lastMessage.Load())) > maxTransitTime {
			continue
		}
		// CometD knows no ping, but it answers a request for its list.
		if s.cloud.Send(url, channelRequests, question{ask: askPing}.toJSON(r.id)) == nil ||
			s.cloud.Send(url, channelAll, s.encodePresence("[]", true, false, `,"alive":true`)) == nil {
			r.awaited[url] = true
		}
	}
	s.mu.Unlock()
	s.awaitAnswers(ctx, r)
	for url := range r.awaited {
		s.log.Warn("leaving, although a comet has not confirmed the last messages to users", zap.String("url", url))
	}
}

// confirmLeaveByCometD treats a presence on this comet's own channel as the answer to Leave. The lock is held.
func (s *Seti) confirmLeaveByCometD(p *peer) {
	for _, r := range s.requests {
		if r.ask == askPing {
			r.recordAnswer(p.url, nil)
		}
	}
}
