package simcloud

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing/synctest"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/bayeux/resume"
)

// Durable is an option for comets: these channels are kept in [Cloud.Store].
func Durable(channels ...string) func(*CometConfig) {
	return func(cfg *CometConfig) { cfg.Server.DurableChannels = channels }
}

// Resume is an option for clients: they continue durable channels where they left off.
func Resume(cfg *client.Config) { cfg.Durable = true }

// Gaps returns the gaps that the client was told of.
func (k *Client) Gaps() []resume.Gap {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.Clone(k.gaps)
}

// Ledger has what several clients publish on one channel, and what they are told.
type Ledger struct {
	cloud   *Cloud
	channel string
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu sync.Mutex
	// Guarded by mu.
	confirmed, refused []bayeux.RawJSON
}

// Publish has each of the clients publish on a channel until the ledger is stopped, with a pause after each reply. No
// two messages are equal.
func (c *Cloud) Publish(channel string, pause time.Duration, clients ...*Client) *Ledger {
	l := &Ledger{cloud: c, channel: channel}
	ctx, cancel := context.WithCancel(context.Background())
	l.cancel = cancel
	c.Cleanup(func() { cancel(); l.running.Wait() })
	for _, k := range clients {
		l.running.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				data := bayeux.RawJSON(fmt.Sprintf(`"%s %d"`, k.Name(), i))
				l.note(data, k.Publish(k.ctx, channel, data))
				time.Sleep(pause)
			}
		})
	}
	return l
}

func (l *Ledger) note(data bayeux.RawJSON, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil {
		l.confirmed = append(l.confirmed, data)
	} else if reply, ok := errors.AsType[*client.ReplyError](err); ok && reply.Text == string(bayeux.ErrorNotKept) {
		l.refused = append(l.refused, data)
	}
}

// Stop ends the publishing, and gives the last messages time to arrive.
func (l *Ledger) Stop() {
	l.cancel()
	l.running.Wait()
	time.Sleep(deliveryTime)
}

// Confirmed returns the data whose publish has succeeded.
func (l *Ledger) Confirmed() []bayeux.RawJSON {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.confirmed)
}

// Kept returns the data that the store has on the channel, in its order.
func (l *Ledger) Kept() (kept []bayeux.RawJSON) {
	for _, r := range l.cloud.Store.Records() {
		if r.Channel == l.channel {
			kept = append(kept, bayeux.RawJSON(r.Message).Field("data"))
		}
	}
	return kept
}

// Received returns the data that a client has received on the channel, in all its sessions.
func (l *Ledger) Received(k *Client) (got []bayeux.RawJSON) {
	for _, m := range k.Messages(l.channel) {
		got = append(got, m.Data)
	}
	return got
}

// CheckPromise checks what must hold at any moment. What was confirmed is kept once, and what was refused is not kept.
// The subscribers, which resume and were there from the beginning, have got the start of what is kept, and no gap.
func (l *Ledger) CheckPromise(subscribers ...*Client) {
	c := l.cloud
	c.Helper()
	synctest.Wait()
	l.mu.Lock()
	confirmed, refused := l.confirmed, l.refused
	l.mu.Unlock()
	kept, times := l.Kept(), map[bayeux.RawJSON]int{}
	for _, data := range kept {
		times[data]++
		if times[data] > 1 || slices.Contains(refused, data) {
			c.Fatalf("%s is kept twice, or was refused", data)
		}
	}
	for _, data := range confirmed {
		if times[data] == 0 {
			c.Fatalf("%s was confirmed, and is not kept", data)
		}
	}
	for _, k := range subscribers {
		for i, data := range l.Received(k) {
			if i >= len(kept) || data != kept[i] {
				c.Fatalf("%s (%s) got %s as message %d, where the store has %v", k.Name(), k.Transport, data, i, kept[min(i, len(kept)):min(i+1, len(kept))])
			}
		}
		if gaps := k.Gaps(); len(gaps) > 0 {
			c.Fatalf("%s (%s) was told of gaps: %v", k.Name(), k.Transport, gaps)
		}
	}
}
