package load

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/halleycomet/halley/internal/crowd"
)

// publisher is a session that publishes to its rooms.
type publisher struct {
	client *client
	rooms  []*room

	mu  sync.Mutex      // held while a message is numbered and sent, to keep sends in sequence
	out crowd.Publisher // guarded by mu
}

// openPublisher opens publisher n of the run.
func (r *run) openPublisher(ctx context.Context, n int) (*publisher, error) {
	c, err := r.openClient(ctx, r.cfg.Clients+n, nil)
	if err != nil {
		return nil, err
	}
	p := &publisher{client: c, out: crowd.Publisher{Link: c.Link.ForSending(ctx), Session: c.ID, Marks: r.marks, Timeout: r.cfg.Timeout}}
	for i := n; i < len(r.rooms); i += r.cfg.Publishers {
		p.rooms = append(p.rooms, r.rooms[i])
	}
	return p, nil
}

// publish sends one message to a room. Over long-polling it waits for the reply.
func (p *publisher) publish(to *room) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.client.run.now()
	if err := p.out.Publish(&to.Room, to.beginMessage(now), now); err != nil {
		return err
	}
	return p.countReplies()
}

// sendRaw sends a message that belongs to no room.
func (p *publisher) sendRaw(message []byte) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.out.Send(message); err != nil {
		return err
	}
	return p.countReplies()
}

func (p *publisher) countReplies() error {
	replies, err := p.out.Replies()
	for i := range replies {
		p.client.Replied(&replies[i])
	}
	return err
}

// publishAtRate publishes to the publisher's rooms in turn, one message each interval from a first moment on, until
// ctx ends. Overdue messages are sent at once, and the lag is recorded.
func (p *publisher) publishAtRate(ctx context.Context, first, interval time.Duration) error {
	r := p.client.run
	for n := 0; ; n++ {
		due := first + time.Duration(n)*interval
		if crowd.Sleep(ctx, due-r.now()) != nil {
			return nil //nolint:nilerr // the end of ctx is the normal end
		}
		r.recordLag(r.now() - due)
		if err := p.publish(p.rooms[n%len(p.rooms)]); err != nil {
			return fmt.Errorf("publish: %w", err)
		}
	}
}

// publishInWindow publishes to one room in a closed loop until ctx ends.
func (p *publisher) publishInWindow(ctx context.Context, to *room, window int) error {
	r := p.client.run
	for ctx.Err() == nil {
		oldest := to.Published.Load() - int64(window)
		if oldest >= 0 && !r.awaitDelivery(ctx, to, oldest) {
			return nil
		}
		if err := p.publish(to); err != nil {
			return fmt.Errorf("publish: %w", err)
		}
	}
	return nil
}

// awaitDelivery waits until a message has reached all clients or timed out. It returns false if ctx ends.
func (r *run) awaitDelivery(ctx context.Context, to *room, seq int64) bool {
	for {
		all, sent := to.isDelivered(seq)
		left := sent + r.cfg.Timeout - r.now()
		if all || left <= 0 {
			return true
		}
		select {
		case <-to.arrived:
		case <-time.After(left):
		case <-ctx.Done():
			return false
		}
	}
}
