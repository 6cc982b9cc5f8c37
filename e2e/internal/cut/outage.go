package cut

// Outage is a way in which a network fails for a while.
type Outage string

// What is held back arrives late, as over TCP: first the bytes, then the close.
const (
	Down   Outage = "down"   // connections break, and new ones are closed at once
	Silent Outage = "silent" // all connections are held back, also new ones
	Stale  Outage = "stale"  // the present connections are held back, and new ones work
)

// Interrupt begins an outage.
func (p *Proxy) Interrupt(o Outage) {
	p.mu.Lock()
	p.outage = o
	for c := range p.pairs {
		c.stalled = true
	}
	p.mu.Unlock()
	if o == Down {
		p.Cut()
	}
}

// Restore ends all outages.
func (p *Proxy) Restore() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.outage = ""
	for c := range p.pairs {
		c.stalled = false
	}
	p.restored.Broadcast()
}

func (p *Proxy) waitWhileStalled(c *pair) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c.stalled {
		p.restored.Wait()
	}
}
