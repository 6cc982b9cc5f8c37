package load

import (
	"context"
	"fmt"
	"strings"
)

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
