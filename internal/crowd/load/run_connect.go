package load

import (
	"context"
	"fmt"
	"strings"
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
	var cause error // The workers hold r.mu to change it.
	sessions := make([]*client, r.cfg.Clients)
	var workers sync.WaitGroup
	for range min(r.cfg.AtOnce, r.cfg.Clients) {
		workers.Go(func() {
			for i := int(next.Add(1)) - 1; i < r.cfg.Clients && ctx.Err() == nil; i = int(next.Add(1)) - 1 {
				s, err := r.openClient(ctx, i, r.rooms[i%len(r.rooms)])
				if err != nil {
					r.mu.Lock()
					cause = crowd.RealCause(cause, err)
					r.mu.Unlock()
					r.countLostClient(err)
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
	if len(r.clients) == 0 && crowd.IsRefusedSubscribe(cause) {
		return fmt.Errorf("no client could connect: %w; %s", cause, crowd.ChannelAdvice)
	}
	if len(r.clients) == 0 {
		return fmt.Errorf("no client could connect: %w", cause)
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
		r.countLostClient(err)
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
	r.refused[r.cfg.Fields.Hide(m.Error)]++
}

// What frozen clients are sent before the load begins: more than the buffers of a
// connection hold, in messages that servers take.
const (
	fillMessages = 256
	fillSize     = 32 << 10
)

// connectFrozenClients connects the frozen clients and fills their connection buffers.
func (r *run) connectFrozenClients(ctx context.Context) error {
	if r.cfg.Frozen == 0 {
		return nil
	}
	for i := range r.cfg.Frozen {
		s, err := r.openClient(ctx, r.dialer.Frozen+i, r.rooms[i%len(r.rooms)])
		if err != nil {
			return fmt.Errorf("frozen client: %w", err)
		}
		context.AfterFunc(ctx, s.Link.Close)
	}
	p := r.publishers[0]
	// The ID belongs to no room, so the reply is not counted.
	message := fmt.Appendf(nil, `[{"channel":%q,"clientId":%q,"id":"f","data":%q}]`, r.frozenChannel, p.client.ID, strings.Repeat("x", fillSize))
	for range fillMessages {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err := p.sendRaw(message); err != nil {
			return fmt.Errorf("%w: %w", errPublisher, err)
		}
	}
	return nil
}

// disconnectClients ends all sessions, so that the run leaves nothing behind on a server that answers within the
// timeout.
func (r *run) disconnectClients(ctx context.Context, end context.CancelCauseFunc) {
	r.disconnecting.Store(true)
	bounded, cancel := context.WithTimeout(ctx, r.cfg.Timeout)
	defer cancel()
	all := r.allClients()
	if r.cfg.Transport == WebSocket {
		for _, s := range all {
			s.Disconnect(bounded, r.cfg.Timeout)
		}
		ended := make(chan struct{})
		go func() {
			r.readers.Wait() // each reader ends at the reply
			close(ended)
		}()
		select {
		case <-ended:
		case <-bounded.Done():
		}
		end(nil)
		<-ended
		return
	}
	end(nil) // aborts the held connects
	r.readers.Wait()
	var next atomic.Int64
	var workers sync.WaitGroup
	for range min(r.cfg.AtOnce, len(all)) {
		workers.Go(func() {
			for i := int(next.Add(1)) - 1; i < len(all) && bounded.Err() == nil; i = int(next.Add(1)) - 1 {
				all[i].Disconnect(bounded, r.cfg.Timeout)
			}
		})
	}
	workers.Wait()
}
