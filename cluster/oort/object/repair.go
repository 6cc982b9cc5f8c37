package object

import (
	"sync"
	"time"
)

const (
	// pullDelay lets a part arrive that is on its way anyhow.
	pullDelay = 200 * time.Millisecond
	// pushPause is the least time between two parts that a peer gets on request.
	pushPause = time.Second
	// checkPeriod is how often the views are compared, and the longest pause between two pulls.
	checkPeriod = 10 * time.Second
)

// startTimer sets a timer that calls f under the lock, unless stopTimer comes first. All functions here need the lock.
func (s *shared) startTimer(timer **time.Timer, d time.Duration, f func()) {
	var t *time.Timer
	t = time.AfterFunc(d, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if *timer == t {
			*timer = nil
			f()
		}
	})
	*timer = t
}

func stopTimer(timer **time.Timer) {
	if *timer != nil {
		(*timer).Stop()
		*timer = nil
	}
}

// pullSoon asks a peer for its part, with growing pauses, until one has come.
func (s *shared) pullSoon(p *peer) {
	if p.pullTimer == nil {
		s.pullAfter(p, pullDelay)
	}
}

func (s *shared) pullAfter(p *peer, pause time.Duration) {
	s.startTimer(&p.pullTimer, pause, func() {
		p.pulledVersion = p.version
		_ = s.cloud.Send(p.url, servicePrefix+s.channel, s.pullMessage()) // it is repeated
		s.cloud.RepeatJoin(p.url)
		s.pullAfter(p, min(max(2*pause, 2*pushPause), checkPeriod))
	})
}

// pushSoon sends a peer the own part, at once unless it has just got it or has no room. It takes the broadcast channel,
// where it keeps its place among the items, and where the comet knows what is too large for the peer.
func (s *shared) pushSoon(p *peer) {
	p.pushPending = p.pushTimer != nil
	if p.pushPending {
		return
	}
	p.pushPending = !s.pushPart(p, p.url)
	s.startTimer(&p.pushTimer, pushPause, func() {
		if p.pushPending {
			s.pushSoon(p)
		}
	})
}

// pushMu keeps two objects from claiming the same room in a peer's queue. It is taken after an object's lock.
var pushMu sync.Mutex

// pushPart sends a peer the own part, and reports whether there was room. At a join the parts of all objects are due at once.
// If they ended the peer's session, they would do so again at its next join.
func (s *shared) pushPart(p *peer, answerTo string) bool {
	pushMu.Lock()
	defer pushMu.Unlock()
	bytes, _ := s.own.size()
	room := s.cloud.HasRoom(p.url, bytes)
	if room {
		_ = s.cloud.Send(p.url, s.channel, s.pushMessage(answerTo)) // it gets another when it subscribes, or asks again
	}
	return room
}

// checkPeers repairs what no later message would show: the loss of the last change, or of the news that an object is closed.
func (s *shared) checkPeers() {
	version := s.versionMessage()
	for _, p := range s.peers {
		if s.cloud.Send(p.url, s.channel, version) != nil {
			p.absences++
			if p.absences > 2 {
				s.dropPart(p)
			}
			continue
		}
		p.absences = 0
		if !p.isHalley { // CometD cannot compare versions, but it answers a part with its own
			s.pushPart(p, "")
		}
	}
	s.startTimer(&s.checkTimer, checkPeriod, s.checkPeers)
}
