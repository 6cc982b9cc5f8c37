package chaos

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/crowd"
)

// Patience, Received and Replied implement [crowd.Client].
func (c *client) Patience(held time.Duration) time.Duration {
	return c.is().Like.patience(held, c.Advice.Timeout)
}

func (c *client) Received(text []byte) {
	c.asked = 0
	c.run.countDeliveries(c, text)
}

func (c *client) Replied(m *bayeux.Message) { c.run.countReply(m) }

// try starts a session or resumes the current one, and sends a connect that asks for an immediate reply.
func (c *client) try(next step) *trouble {
	if err := c.logIn(); err != nil {
		return c.troubleOf(handshake, err)
	}
	if err := c.Dial(c.ctx, c.run.dialer, c.is().Transport, c.run.address(c.number), c.cookies); err != nil {
		return c.troubleOf(next, err)
	}
	if c.away && c.audit != nil {
		c.audit.returned = c.run.now()
	}
	if next == handshake {
		c.run.tally.handshake(c.run.now())
		c.subscribed = false
		if err := c.Handshake(); err != nil {
			return c.troubleOf(handshake, err)
		}
		if t := c.subscribe(); t != nil {
			return t
		}
	}
	c.asked = c.run.now()
	return c.troubleOf(connect, c.Connect())
}

// subscribe subscribes the session unless it already is. A refusal is trouble only for a client that has
// never connected; others carry on and retry with their next connect.
func (c *client) subscribe() *trouble {
	if c.room == nil || c.subscribed {
		return nil
	}
	if !c.entered {
		c.from = c.run.now() // even if refused: the client may still connect, and subscribe a little later
	}
	switch t := c.troubleOf(connect, c.Subscribe(c.room.Channel)); {
	case t == nil:
		c.subscribed = true
		if c.audit != nil && !c.entered && !c.Durable() {
			c.run.notDurable.Store(true)
		}
	case !t.told || !c.entered || t.reconnect == bayeux.ReconnectHandshake:
		return t
	default:
		c.run.trouble("not subscribed: " + t.why)
	}
	return nil
}

// reconnect follows a successful connect with the next, which the server holds.
func (c *client) reconnect() *trouble {
	c.pauses = pauses{}
	if t := c.subscribe(); t != nil {
		return t
	}
	return c.troubleOf(connect, c.Hold(c.ctx, c.Advice.Interval))
}

// disconnect ends the session. If the server confirms that, a client whose connect it still holds was back.
func (c *client) disconnect() {
	if c.is().Transport == crowd.LongPolling {
		c.run.door <- struct{}{}
		defer func() { <-c.run.door }()
	}
	if c.Disconnect(c.run.living, networkDelay) && c.away && c.asked > 0 {
		c.markConnected(c.asked)
	}
}

// troubleOf returns the trouble that an error of the session is, or nil.
func (c *client) troubleOf(at step, err error) *trouble {
	if err == nil {
		return nil
	}
	t := c.describeError(at, err)
	t.cause = err
	return t
}

func (c *client) describeError(at step, err error) *trouble {
	channel := bayeux.MetaConnect
	if failed, ok := errors.AsType[*crowd.RequestError](err); ok {
		channel, err = failed.Channel, failed.Err
	}
	if no, ok := errors.AsType[*crowd.RefusedError](err); ok {
		return &trouble{step: at, told: true, reconnect: no.Reconnect, why: fmt.Sprintf("refused: %.200s", no.Reason)}
	}
	var late net.Error
	switch {
	case errors.Is(err, crowd.ErrDisconnected):
		return &trouble{step: at, told: true, reconnect: bayeux.ReconnectNone, why: "the server has ended the session"}
	case errors.Is(err, crowd.ErrNoReply):
		return &trouble{step: at, why: fmt.Sprintf("%v on %s", err, channel), wrong: at == handshake}
	case errors.As(err, &late) && late.Timeout():
		return &trouble{step: at, why: "no answer in time"}
	}
	return &trouble{step: at, why: crowd.Reason(err), wrong: c.isWrongURL(err)}
}

// isWrongURL reports whether err shows that there is no Bayeux server at the URL. A refused upgrade counts only
// if all clients use WebSocket.
func (c *client) isWrongURL(err error) bool {
	var moved crowd.RedirectError
	var status crowd.StatusError
	var refused crowd.UpgradeError
	switch {
	case errors.As(err, &moved):
		return true
	case errors.As(err, &status):
		return status == http.StatusNotFound
	case errors.As(err, &refused):
		return c.run.cfg.Transport == crowd.WebSocket && (refused.Code == http.StatusNotFound || refused.Code == http.StatusOK)
	}
	return false
}
