package main

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/comet/backend"
	"github.com/halleycomet/halley/internal/crowd"
)

// lineSession publishes lines as a Bayeux client.
type lineSession struct {
	flags  *clientFlags
	url    string
	client *client.Client
	// life ends, with the cause, when the client has given up for good.
	life        context.Context
	lastFailure atomic.Pointer[error]
}

// openLineSession starts the client. The caller must call disconnect.
func openLineSession(ctx context.Context, flags *toolFlags, url string) (s *lineSession, disconnect func(), err error) {
	life, end := context.WithCancelCause(ctx)
	s = &lineSession{flags: &flags.client, url: url, life: life}
	s.lastFailure.Store(&client.ErrNoSession)
	cfg := flags.clientConfig(url)
	cfg.MaxNetworkDelay = flags.timeout
	cfg.BackoffMin = repeatPause // A single client makes no herd, and its pauses delay all lines.
	cfg.BackoffMax = time.Second
	cfg.OnHandshake = func(client.Reply) { s.lastFailure.Store(&client.ErrNoSession) } // An old refusal must not explain a later outage.
	cfg.OnRetry = func(err error) { s.lastFailure.Store(new(crowd.RealCause(*s.lastFailure.Load(), err))) }
	s.client, err = flags.client.newClient(ctx, cfg, nil, 1)
	if err != nil {
		end(nil)
		return nil, nil, err
	}
	var running sync.WaitGroup
	running.Go(func() { end(s.client.Run(life)) })
	return s, func() {
		end(nil)
		running.Wait()
	}, nil
}

func (s *lineSession) attempt(ctx context.Context, l line) (outcome, error) {
	if err := context.Cause(s.life); err != nil {
		return refused, s.flags.explainError(s.url, err)
	}
	err := s.client.Publish(ctx, l.channel, l.data)
	if errors.Is(err, client.ErrNoSession) {
		return repeatable, s.flags.explainError(s.url, *s.lastFailure.Load())
	}
	result := outcomeOfPublish(err)
	if result == refused {
		err = explainRefusal(err, l.channel)
	}
	return result, s.flags.explainError(s.url, err)
}

// passingErrors begin the errors of a publish that was not accepted for a reason that may pass.
var passingErrors = []string{
	"402:", "429:", string(bayeux.ErrorNoComet), string(bayeux.ErrorNotKept), string(bayeux.ErrorTooManyCalls),
	string(bayeux.Denied(bayeux.OperationPublish, backend.Unavailable)),
}

func outcomeOfPublish(err error) outcome {
	if status, ok := errors.AsType[*client.StatusError](err); ok {
		return outcomeOfStatus(status.Status)
	}
	switch reply, isReply := errors.AsType[*client.ReplyError](err); {
	case err == nil:
		return confirmed
	case !isReply:
		return inDoubt
	case slices.ContainsFunc(passingErrors, func(start string) bool { return strings.HasPrefix(reply.Text, start) }):
		return repeatable
	case strings.HasPrefix(reply.Text, "5"):
		return inDoubt
	}
	return refused
}

// outcomeOfStatus is for an HTTP error that anybody may have sent. Some proxies respond with 503 if a server dies during a request.
func outcomeOfStatus(status int) outcome {
	switch {
	case status == http.StatusTooManyRequests:
		return repeatable
	case status >= http.StatusInternalServerError, status == http.StatusRequestTimeout:
		return inDoubt
	}
	return refused
}
