package upstream

import "time"

// Uploads share connections only to a server that asks for their bodies in time (expect.go). If it fails to, they get new connections
// for a while, and then a single upload tries again. The first pause is short, since the server may only have been slow. Each further
// one is much longer, so a server that ignores Expect delays five uploads on its first day, and then one a day.
const (
	firstPause  = time.Second
	pauseGrowth = 16
	maxPause    = 24 * time.Hour
	// pauseDecay is the fraction by which each timely 100 shortens the next pause. About 180 of them make up for one failure.
	pauseDecay = 64
)

// sharing is what a pool has learnt about its server's reaction to Expect. It is guarded by Pool.mu.
type sharing struct {
	isProven    bool          // the server has asked for a body in time since the last pause
	pause       time.Duration // the length of the last pause, less its decay
	pausedUntil time.Time
	trialUntil  time.Time // until then, the result of a single upload is awaited
}

// SharesUploads reports whether an upload may take an idle connection.
func (p *Pool) SharesUploads(now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := &p.sharing
	return !now.Before(s.pausedUntil) && (s.isProven || now.After(s.trialUntil))
}

// noteExpect is called when an upload begins to wait for its 100.
func (p *Pool) noteExpect(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sharing.trialUntil = now.Add(2 * continueTime) // Its timer may be late.
}

// noteCooperation is called when a 100 has come in time.
func (p *Pool) noteCooperation() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sharing.isProven = true
	p.sharing.pause -= p.sharing.pause / pauseDecay
}

// pauseSharing is called when the server has not asked for a body. All uploads that meet the same trouble cause one pause.
func (p *Pool) pauseSharing(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := &p.sharing
	s.isProven = false
	if !now.Before(s.pausedUntil) {
		s.pause = min(max(s.pause*pauseGrowth, firstPause), maxPause)
		s.pausedUntil = now.Add(s.pause)
	}
}
