package load

import (
	"context"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/crowd"
)

// client is a subscriber, or the session of a publisher. It does not come back after a failure. Its owner is the
// goroutine that reads its link.
type client struct {
	crowd.Session
	run    *run
	number int
	room   *room // nil for a publisher
	seen   crowd.Seen
}

// ReplyTimeout, Received and Replied implement [crowd.Client].
func (c *client) ReplyTimeout(held time.Duration) time.Duration { return held + c.run.cfg.Timeout }

func (c *client) Received(text []byte) {
	c.run.meter.countDeliveries(c.number, c.room, &c.seen, c.run.marks, text, c.run.now())
}

func (c *client) Replied(m *bayeux.Message) { c.run.countReply(m) }

// openClient makes a client and its session, up to the connect that the server holds.
func (r *run) openClient(ctx context.Context, number int, in *room) (*client, error) {
	c := &client{run: r, number: number, room: in}
	options := crowd.Options{KeepAdvice: true, Fields: r.cfg.Fields, User: number + 1}
	if in != nil {
		options.Imitation = r.cfg.Subscribers
	}
	c.Init(c, options)
	if err := c.Dial(ctx, r.dialer, r.cfg.Transport, number, &crowd.Jar{}); err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, c.Link.Close)()
	if err := c.startSession(ctx); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

func (c *client) startSession(ctx context.Context) error {
	if err := c.Handshake(); err != nil {
		return err
	}
	if c.room != nil {
		channels := []string{c.room.Channel}
		if c.number >= c.run.dialer.Frozen {
			channels = append(channels, c.run.frozenChannel)
		}
		if err := c.Subscribe(channels...); err != nil {
			return err
		}
	}
	if err := c.Connect(); err != nil {
		return err
	}
	return c.SendHeldConnect(ctx, 0)
}
