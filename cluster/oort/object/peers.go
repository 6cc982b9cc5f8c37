package object

import (
	"errors"
	"strings"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/cluster/oort"
)

// Items that are ahead of their part wait for it, up to these limits for each peer. The rest come with the next pull.
const (
	maxEarlyItems = 4096
	maxEarlyBytes = 1 << 20
)

// peer is another comet, whether it has the object or not. The lock guards it.
type peer struct {
	url      string
	isHalley bool    // it tells its version from time to time
	part     content // nil: none is known
	version  int64

	early      map[int64]earlyItem // by version
	earlyBytes int

	pullTimer     *time.Timer // runs while the part is in doubt
	pulledVersion int64       // the version at the last pull that is unanswered, or -1
	pushTimer     *time.Timer // runs while the next push must wait
	pushPending   bool        // a push waits
	absences      int         // checks in a row at which it did not observe the object, with no message from it
}

type earlyItem struct {
	action string
	item   bayeux.RawJSON
}

func (s *shared) onJoin(m oort.Member) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	s.peers[m.URL] = &peer{url: m.URL, pulledVersion: -1}
	if s.checkTimer == nil {
		s.startTimer(&s.checkTimer, checkPeriod, s.checkPeers)
	}
}

// withPeer calls f under the lock, unless the object is closed.
func (s *shared) withPeer(m oort.Member, f func(*peer)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.peers[m.URL]; p != nil {
		f(p)
	}
}

func (s *shared) onLeave(m oort.Member) { s.withPeer(m, s.removePeer) }

func (s *shared) onSubscribe(m oort.Member, _ string) {
	s.withPeer(m, func(p *peer) {
		stopTimer(&p.pushTimer) // it cannot have got the last one
		s.pushSoon(p)
		if p.part == nil || !p.isHalley { // this is the only sign that a CometD server has recreated the object
			s.pullSoon(p)
		}
	})
}

func (s *shared) onMessage(from oort.Member, m *bayeux.Message) {
	in := parseMessage(m.Data)
	var part content
	var err error
	switch {
	case in.url != from.URL:
		err = errors.New("it names another owner than its sender")
	case in.action == actionPull, in.version < 0 && in.current >= 0:
	case in.version < 0, in.itemType != "" && in.itemType != s.kind.itemType:
		err = errShape
	case in.itemType == "":
		part, err = s.kind.parse(in.object, MaxPartSize) // may take long, so without the lock
	}
	if err != nil {
		s.warnLimited("a message of another comet is ignored", from.URL, err)
		return
	}
	s.withPeer(from, func(p *peer) {
		p.absences, p.isHalley = 0, p.isHalley || in.current >= 0
		if in.action == actionPull || (in.action == actionPush && in.peer != s.url) {
			s.pushSoon(p)
		}
		switch {
		case in.action == actionPull:
		case in.closed:
			s.dropPart(p)
		case part != nil:
			s.receivePart(p, part, in.version)
		case in.version >= 0:
			s.receiveItem(p, in)
		case p.part == nil || p.version != in.current:
			s.pullSoon(p)
		}
	})
}

// receivePart applies a whole part, even one with the known version: CometD's parts may not match their version, and a
// recreated object may have reached the same one.
func (s *shared) receivePart(p *peer, part content, version int64) {
	// An older part was overtaken by items, or CometD has begun to count again. Asking tells which.
	older := p.part != nil && version < p.version
	if older && p.pulledVersion != p.version {
		s.pullSoon(p)
		return
	}
	s.notifyDifference(p.url, p.part, part)
	p.part, p.version, p.pulledVersion = part, version, -1
	stopTimer(&p.pullTimer)
	if older { // it may have been the answer to an earlier question
		s.pullSoon(p)
	} else {
		s.applyBufferedItems(p)
	}
	for v := range p.early {
		if v > p.version {
			s.pullSoon(p)
		}
	}
	p.early, p.earlyBytes = nil, 0
}

func (s *shared) receiveItem(p *peer, in objectMessage) {
	switch {
	case p.part != nil && in.version <= p.version:
	case p.part != nil && in.version == p.version+1:
		s.applyItem(p, in.action, in.object)
		s.applyBufferedItems(p)
	default:
		_, doubled := p.early[in.version]
		if bytes := p.earlyBytes + len(in.action) + len(in.object); !doubled && bytes <= maxEarlyBytes && len(p.early) < maxEarlyItems {
			if p.early == nil {
				p.early = map[int64]earlyItem{}
			}
			p.early[in.version], p.earlyBytes = earlyItem{strings.Clone(in.action), cloneJSON(in.object)}, bytes
		}
		s.pullSoon(p)
	}
}

// applyItem applies the item of the next version. One that cannot be applied is skipped, so that the rest go on.
func (s *shared) applyItem(p *peer, action string, item bayeux.RawJSON) {
	p.version++
	if err := p.part.applyItem(action, item, MaxPartSize, s.changeNotifier(p.url)); err != nil {
		s.warnLimited("an item of another comet is ignored", p.url, err)
	}
}

func (s *shared) applyBufferedItems(p *peer) {
	for {
		next, ok := p.early[p.version+1]
		if !ok {
			return
		}
		delete(p.early, p.version+1)
		p.earlyBytes -= len(next.action) + len(next.item)
		s.applyItem(p, next.action, next.item)
	}
}

func (s *shared) dropPart(p *peer) {
	s.notifyDifference(p.url, p.part, nil)
	p.part, p.early, p.earlyBytes, p.pulledVersion = nil, nil, 0, -1
	stopTimer(&p.pullTimer)
}

func (s *shared) removePeer(p *peer) {
	s.dropPart(p)
	stopTimer(&p.pushTimer)
	delete(s.peers, p.url)
	if len(s.peers) == 0 {
		stopTimer(&s.checkTimer)
	}
}
