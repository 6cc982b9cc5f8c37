package seti

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"sync"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/sessionnote"
)

// MaxSessions is how many sessions of one user each comet describes.
const MaxSessions = 100

// Report is what the comets of the cloud have said about a user. Sessions and Missing are never nil.
type Report struct {
	// Count is the number of the user's sessions on the comets that have answered.
	Count int `json:"count"`
	// Sessions describes them, sorted by comet: of each, at most [MaxSessions].
	Sessions []SessionInfo `json:"sessions"`
	// Missing has the comets that have not answered, sorted.
	Missing []Missing `json:"missing"`
	// Recent has the user's ended sessions and refused handshakes, the oldest first. Each comet remembers the last 8 of each
	// of its last 5,000 users or more, until it restarts. Only [Seti.Lookup] sets it.
	Recent []Event `json:"recent,omitzero"`
}

// SessionInfo describes a session of a user. It has only the beginning of the clientId.
type SessionInfo struct {
	// Comet is the Oort URL of its comet.
	Comet string `json:"comet"`
	// CometName is the name of that comet.
	CometName string `json:"cometName,omitempty"`
	comet.SessionInfo
	// Address is the client's own IP address; see [comet.Session.ClientAddr].
	Address string `json:"address,omitempty"`
	// Refusals are its last subscribes and publishes that were refused, the oldest first.
	Refusals []Refusal `json:"refusals,omitempty"`
}

// Refusal is a [comet.RefusedOperation].
type Refusal struct {
	Time      time.Time `json:"time"`
	Operation string    `json:"operation"`
	Channel   string    `json:"channel"`
	Error     string    `json:"error"`
}

// Missing is a comet that has not answered.
type Missing struct {
	// Comet is its Oort URL.
	Comet  string `json:"comet"`
	Reason Reason `json:"reason"`
	// Present reports whether the user was there, as far as this comet has heard.
	Present bool `json:"present"`
}

// Reason says why a comet has not answered.
type Reason string

const (
	// Silent: it was asked, but has not answered in time. It may still do what it was asked to.
	Silent Reason = "silent"
	// Unreachable: it is not linked with this comet in both directions.
	Unreachable Reason = "unreachable"
	// Unsupported: it takes no such requests. It is a CometD server, or a comet without a Seti.
	Unsupported Reason = "unsupported"
)

// Lookup asks all comets for the user's sessions. It waits for them until ctx ends, and at most 2 s. The errors are
// [ErrUser] and [ErrLeft].
func (s *Seti) Lookup(ctx context.Context, user string) (Report, error) {
	return s.askAllComets(ctx, question{ask: askLookup, user: user})
}

// Disconnect ends the user's sessions on all comets, and reports them as [Seti.Lookup] does. With comeBack their clients
// are advised to handshake again ([comet.Session.Expire]), and otherwise not to ([comet.Session.Disconnect]). Neither
// keeps a client with valid credentials out. A client whose handshake is under way has to repeat it.
func (s *Seti) Disconnect(ctx context.Context, user string, comeBack bool) (Report, error) {
	if comeBack {
		return s.askAllComets(ctx, question{ask: askExpire, user: user})
	}
	return s.askAllComets(ctx, question{ask: askDisconnect, user: user})
}

// RemoveFrom removes the user's sessions on all comets from a channel or pattern ([comet.Session.RemoveFrom]), and reports
// those that were subscribed, as [Seti.Lookup] does. A comet of a release that cannot do so ends and reports all the user's
// sessions, as for [Seti.Disconnect] with comeBack. A further error is [bayeux.ErrChannel].
func (s *Seti) RemoveFrom(ctx context.Context, user, channel string) (Report, error) {
	if !bayeux.ValidChannel(channel) {
		return Report{}, fmt.Errorf("seti: remove: %w", bayeux.ErrChannel)
	}
	return s.askAllComets(ctx, question{askExpire, user, channel})
}

func (s *Seti) askAllComets(ctx context.Context, q question) (Report, error) {
	if !validUser(q.user) {
		return Report{}, fmt.Errorf("seti: %s: %w", q.ask, ErrUser)
	}
	s.mu.Lock()
	if s.left {
		s.mu.Unlock()
		return Report{}, fmt.Errorf("seti: %s: %w", q.ask, ErrLeft)
	}
	r := s.askPeers(q)
	endSend := s.sends.begin()
	s.mu.Unlock()
	own := s.executeLocally(q)
	endSend()
	s.awaitAnswers(ctx, r)

	report := Report{Sessions: []SessionInfo{}, Missing: []Missing{}}
	if q.ask == askLookup {
		report.Recent = []Event{}
	}
	r.answers[s.url] = &own
	for url, a := range r.answers {
		report.Count += a.Count
		report.Recent = append(report.Recent, a.Recent...)
		for _, info := range a.Sessions {
			info.Comet = url
			report.Sessions = append(report.Sessions, info)
		}
	}
	for _, m := range r.missing {
		report.Missing = append(report.Missing, m)
	}
	slices.SortStableFunc(report.Sessions, func(a, b SessionInfo) int { return cmp.Compare(a.Comet, b.Comet) })
	slices.SortFunc(report.Missing, func(a, b Missing) int { return cmp.Compare(a.Comet, b.Comet) })
	slices.SortStableFunc(report.Recent, func(a, b Event) int { return a.Time.Compare(b.Time) })
	return report, nil
}

// executeLocally does on this comet what was asked.
func (s *Seti) executeLocally(q question) answer {
	if q.ask == askExpire && q.channel != "" {
		return s.removeLocally(q.user, q.channel)
	}
	if q.ask == askDisconnect || q.ask == askExpire {
		s.disconnects.record(q.user) // first, so that a handshake either sees this or is among the sessions
	}
	sessions := s.Sessions(q.user)
	a := answer{Count: len(sessions)}
	for _, session := range sessions[max(0, len(sessions)-MaxSessions):] {
		a.Sessions = append(a.Sessions, s.describeSession(session))
	}
	if q.ask == askLookup {
		a.Recent = s.recent.of(q.user)
	}
	for _, session := range sessions {
		switch q.ask {
		case askDisconnect:
			sessionnote.End(session, sessionnote.LoggedOutForGood)
		case askExpire:
			sessionnote.End(session, sessionnote.LoggedOut)
		}
	}
	return a
}

func (s *Seti) removeLocally(user, channel string) (a answer) {
	for _, session := range s.Sessions(user) {
		before := s.describeSession(session)
		if !session.RemoveFrom(channel) {
			continue
		}
		a.Count++
		if a.Count <= MaxSessions {
			a.Sessions = append(a.Sessions, before)
		}
	}
	return a
}

func (s *Seti) describeSession(session *comet.Session) SessionInfo {
	info := SessionInfo{CometName: s.name, SessionInfo: session.Inspect(), Address: addressOf(session)}
	for i, channel := range info.Channels {
		info.Channels[i] = fmt.Sprintf("%.200s", channel) // or a client could make the answer too large for a link
	}
	for _, r := range session.Refusals() {
		info.Refusals = append(info.Refusals, Refusal{r.Time.UTC(), string(r.Operation), r.Channel, string(r.Error)})
	}
	return info
}

// disconnects remembers when users were last disconnected. It goes by a short hash, so it is bounded and need not
// forget. Two users with the same hash cost at worst a second handshake.
type disconnects struct {
	mu   sync.Mutex // a leaf
	last map[uint16]time.Time
}

func hashUser(user string) uint16 { return uint16(crc32.ChecksumIEEE([]byte(user))) }

func (d *disconnects) record(user string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.last == nil {
		d.last = make(map[uint16]time.Time)
	}
	d.last[hashUser(user)] = time.Now()
}

// DisconnectedDuring reports whether [Seti.Disconnect], on any comet, has named the user since the credentials of a
// handshake were sent. They may have been revoked, so the client has to show them again. Rarely, it is true without cause.
func (s *Seti) DisconnectedDuring(user string, handshake *comet.Message) bool {
	if _, current := handshake.HeadersSent(); !current {
		return s.DisconnectedSince(user, handshake.Arrived()) // or no handshake on its WebSocket would ever succeed
	}
	return s.DisconnectedSince(user, handshake.HeadersNotBefore())
}

// DisconnectedSince is [Seti.DisconnectedDuring] for credentials that were sent at a given time.
func (s *Seti) DisconnectedSince(user string, sent time.Time) bool {
	s.disconnects.mu.Lock()
	defer s.disconnects.mu.Unlock()
	return user != "" && s.disconnects.last[hashUser(user)].After(sent)
}
