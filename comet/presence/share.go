package presence

import (
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/cluster/oort"
	"github.com/halleycomet/halley/cluster/oort/object"
)

// Each change is a message to each comet, so a burst must not fill their queues. In a sharePeriod go out at most maxShared,
// and a quarter of what such a queue holds.
const (
	sharePeriod = 100 * time.Millisecond
	maxShared   = 2500
)

// registerWithCloud joins the cloud. The component comes first, so that it hears of a comet's leave before the map drops its part.
func (p *Presence) registerWithCloud() error {
	unregister, err := p.cloud.Register(oort.Component{
		Channels: []string{channelHandover}, OnSubscribe: p.onSubscribe, OnLeave: p.onLeave, OnMessage: p.onMessage,
	})
	if err != nil {
		return err
	}
	p.shared, err = object.NewMap[pair, int](p.cloud, "halley.presence", object.PartSize(object.MaxPartSize))
	if err != nil {
		unregister()
	}
	return err
}

func (p *Presence) onSubscribe(from oort.Member, _ string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.peers[from.URL] = false
}

func (p *Presence) onLeave(from oort.Member) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.peers, from.URL)
	p.gone[from.URL] = time.Now().Add(linger)
}

// shareChanges tells the other comets what has changed here.
func (p *Presence) shareChanges() {
	var batch changes[pair]
	p.mu.Lock()
	if len(p.unshared) <= p.burst {
		batch, p.unshared = p.unshared, nil
	}
	for k, come := range p.unshared {
		delete(p.unshared, k)
		batch.note(k, come)
		if len(batch) == p.burst {
			break
		}
	}
	p.mu.Unlock()
	if p.cloud == nil {
		return
	}
	for k, come := range batch {
		if !come {
			_ = p.shared.Delete(k) // fails only after Close
		} else if err := p.shared.Put(k, 1); err != nil { // full of pairs whose turn to be deleted has not come
			p.warnings.Log(p.log, zap.WarnLevel, "presence update to the other comets is delayed", zap.Error(err))
			p.mu.Lock()
			p.unshared.note(k, true)
			p.mu.Unlock()
		}
	}
}

// onChange follows the shared map. A comet that runs deletes a pair only when it has lingered there. Those of one that
// has left, linger here.
func (p *Presence) onChange(c object.MapChange[pair, int]) {
	p.mu.Lock()
	defer p.mu.Unlock()
	part := p.parts[c.Owner]
	switch {
	case c.HadOld == c.HasNew:
	case c.HasNew:
		p.sharedEntries++
		if c.Owner == p.cloud.URL() {
			return
		}
		if part == nil {
			part = map[pair]struct{}{}
			p.parts[c.Owner] = part
		}
		part[c.Key] = struct{}{}
		p.addPairLocked(c.Key)
	default:
		p.sharedEntries--
		if c.Owner == p.cloud.URL() {
			return
		}
		if until, ok := p.gone[c.Owner]; ok {
			p.keepOrphanLocked(c.Key, until)
		}
		delete(part, c.Key)
		if len(part) == 0 {
			delete(p.parts, c.Owner)
		}
		p.removePairLocked(c.Key)
	}
}

// keepOrphanLocked makes a pair an orphan, at least until then. The lock is held.
func (p *Presence) keepOrphanLocked(k pair, until time.Time) {
	before, kept := p.orphans[k]
	if !kept {
		p.addPairLocked(k)
	}
	if until.After(before) {
		p.orphans[k] = until
	}
	if len(p.orphans) == 1 || until.Before(p.nextOrphan) {
		p.nextOrphan = until
	}
}

// expireOrphans ends those whose time is over. They have few different times, so it seldom looks at all. The lock is held.
func (p *Presence) expireOrphans(now time.Time) {
	for url, until := range p.gone {
		if !until.After(now) {
			delete(p.gone, url)
		}
	}
	if len(p.orphans) == 0 || p.nextOrphan.After(now) {
		return
	}
	all := p.orphans
	p.orphans, p.nextOrphan = map[pair]time.Time{}, now.Add(linger)
	for k, until := range all {
		if !until.After(now) {
			p.removePairLocked(k)
			continue
		}
		p.orphans[k] = until
		if until.Before(p.nextOrphan) {
			p.nextOrphan = until
		}
	}
}
