package load

import (
	"context"
	"sync"
	"sync/atomic"
)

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
