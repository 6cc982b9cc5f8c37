package backend

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/internal/turn"
)

// MaySubscribe asks whether the sender of m may subscribe to a channel or pattern; nil means yes. An empty user is none.
func (c *Client) MaySubscribe(m *comet.Message, user, channel string) error {
	return c.MaySubscribeAll(m, user, []string{channel})[channel]
}

// MaySubscribeAll is [Client.MaySubscribe] for several channels at a time. It returns the answer for each.
func (c *Client) MaySubscribeAll(m *comet.Message, user string, channels []string) map[string]error {
	ctx, cancel := context.WithDeadline(c.life, m.Arrived().Add(requestBudget))
	defer cancel()
	class := classSubscribe
	if m.Channel != bayeux.MetaSubscribe {
		class = classRenewal
	}
	from := operation{User: userName(user)}.senderOf(m.From)
	answers := make([]error, len(channels))
	var sent sync.WaitGroup
	var err error
	for i, channel := range channels {
		// Only the next question waits, and it does so in the caller's goroutine. Waiting thus takes no additional memory.
		q := question{c.permits, from, "subscribe", operation{User: userName(user), Channel: channel}, class}
		var leave func()
		if hasGivenUp := errors.Is(err, errBusy); !hasGivenUp {
			leave, err = q.lane.awaitTurn(ctx, q)
		}
		if err != nil {
			c.recordOutcome(q, response{}, err)
			answers[i] = err
			continue
		}
		sent.Go(func() { _, answers[i] = askInTurn(ctx, c, q, leave, readPermission) })
	}
	sent.Wait()

	mayWaitLonger := class == classSubscribe && c.life.Err() == nil && !c.permits.isFailingFor(from)
	byChannel := make(map[string]error, len(channels))
	for i, answer := range answers {
		ranOutOfTime := errors.Is(answer, errBusy) || errors.Is(answer, errAbandoned)
		if ranOutOfTime && mayWaitLonger {
			answer = fmt.Errorf("%w: %w", answer, turn.ErrMissed)
		}
		byChannel[channels[i]] = answer
	}
	return byChannel
}

// RetrySubscribe repeats the question of [Client.MaySubscribe] when no client waits for the answer.
func (c *Client) RetrySubscribe(s *comet.Session, user, channel string) error {
	o := operation{User: userName(user), Channel: channel}
	_, err := ask(c.life, c, question{c.permits, o.senderOf(s), "subscribe", o, classBrief}, readPermission)
	return err
}
