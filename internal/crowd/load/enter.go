package load

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/crowd"
)

// connectClients connects the publishers and then the clients, Config.AtOnce clients at a time.
func (r *run) connectClients(ctx context.Context, end context.CancelCauseFunc) error {
	for i := range r.cfg.Publishers {
		p, err := r.openPublisher(ctx, i)
		if err != nil {
			return err
		}
		r.publishers = append(r.publishers, p)
		context.AfterFunc(ctx, p.out.Link.Close)
		r.readers.Go(func() {
			defer p.client.Close()
			defer context.AfterFunc(ctx, p.client.Link.Close)()
			if err := p.client.Listen(ctx); ctx.Err() == nil && !r.disconnecting.Load() {
				end(fmt.Errorf("%w: %w", errPublisher, err))
			}
		})
	}
	var next, in, out atomic.Int64
	var first error
	var told sync.Once
	sessions := make([]*client, r.cfg.Clients)
	var workers sync.WaitGroup
	for range min(r.cfg.AtOnce, r.cfg.Clients) {
		workers.Go(func() {
			for i := int(next.Add(1)) - 1; i < r.cfg.Clients && ctx.Err() == nil; i = int(next.Add(1)) - 1 {
				s, err := r.openClient(ctx, i, r.rooms[i%len(r.rooms)])
				if err != nil {
					told.Do(func() { first = err })
					r.countGone(err)
					// Give up early if no client can connect.
					if out.Add(1) >= int64(r.cfg.AtOnce) && in.Load() == 0 {
						return
					}
					continue
				}
				in.Add(1)
				sessions[i] = s
				s.room.members.Add(1)
				r.readers.Go(func() { r.runClient(ctx, s) })
			}
		})
	}
	workers.Wait()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	for _, s := range sessions {
		if s != nil {
			r.clients = append(r.clients, s)
		}
	}
	if len(r.clients) == 0 {
		return fmt.Errorf("no client could connect: %w", first)
	}
	return r.connectFrozenClients(ctx)
}

// runClient runs a connected client until its session ends.
func (r *run) runClient(ctx context.Context, c *client) {
	defer context.AfterFunc(ctx, c.Link.Close)()
	err := c.Listen(ctx)
	c.Close()
	c.room.removeMember(&c.seen)
	if ctx.Err() == nil && !r.disconnecting.Load() {
		r.countGone(err)
	}
}

// countReply counts the reply to a publish.
func (r *run) countReply(m *bayeux.Message) {
	room, seq, ok := crowd.PublishedAs(m, r.rooms)
	if !ok {
		return
	}
	r.replies.Add(1)
	if m.Successful {
		return
	}
	room.countRefusal(seq)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.refused[m.Error]++
}
