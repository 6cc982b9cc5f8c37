package memnet

import (
	"sync"
	"time"
)

// deadlines is the part of a socket that waits. It waits on a sync.Cond, which lets the clock of a bubble advance.
type deadlines struct {
	changed                     *sync.Cond // on the network's mutex
	readDeadline, writeDeadline time.Time
}

// SetDeadline implements net.Conn.
func (d *deadlines) SetDeadline(t time.Time) error {
	d.set(&d.readDeadline, t)
	d.set(&d.writeDeadline, t)
	return nil
}

// SetReadDeadline implements net.Conn.
func (d *deadlines) SetReadDeadline(t time.Time) error {
	d.set(&d.readDeadline, t)
	return nil
}

// SetWriteDeadline implements net.Conn.
func (d *deadlines) SetWriteDeadline(t time.Time) error {
	d.set(&d.writeDeadline, t)
	return nil
}

func (d *deadlines) set(deadline *time.Time, t time.Time) {
	d.changed.L.Lock()
	defer d.changed.L.Unlock()
	*deadline = t
	d.changed.Broadcast()
}

// waitLocked waits for a change, or until a time has come. The zero time never comes.
func (d *deadlines) waitLocked(until time.Time) {
	if !until.IsZero() {
		defer time.AfterFunc(time.Until(until), func() {
			d.changed.L.Lock()
			defer d.changed.L.Unlock()
			d.changed.Broadcast()
		}).Stop()
	}
	d.changed.Wait()
}

func isExpired(deadline time.Time) bool { return !deadline.IsZero() && !time.Now().Before(deadline) }
