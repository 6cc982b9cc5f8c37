package object

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
)

const (
	maxHandlers       = 4096
	maxParameterBytes = 64 << 20 // of all running handlers of a service
	// handlerTimeout is the time of a handler whose caller does not say how long it waits.
	handlerTimeout = time.Minute
)

// request is a call as the called comet sees it.
type request struct {
	from      string
	id        int64
	parameter bayeux.RawJSON
	timeout   time.Duration
	broadcast bool
	// firstWins: the caller is CometD and has asked all. It would take a decline for the owner's failure.
	firstWins bool
}

func readRequest(from string, id int64, data bayeux.RawJSON, broadcast bool) request {
	r := request{from: from, id: id, parameter: cmp.Or(data.Field(fieldParameter), "null"), timeout: handlerTimeout, broadcast: broadcast}
	timeout := data.Field(fieldTimeout)
	if ms, err := strconv.ParseInt(string(timeout), 10, 64); err == nil && ms > 0 {
		r.timeout = time.Duration(min(ms, 1<<40)) * time.Millisecond // no overflow
	}
	r.firstWins = broadcast && timeout == ""
	return r
}

// startHandler starts a handler, if there is room. It does not block.
func (s *Service[P, R]) startHandler(r request) {
	s.mu.Lock()
	caller, member := s.comets[r.from]
	open := member && !s.closed
	room := s.running < maxHandlers && s.bytes+len(r.parameter) <= maxParameterBytes
	if open && room {
		s.running++
		s.bytes += len(r.parameter)
		s.handlers.Go(func() { s.handleRequest(caller, r) })
	}
	s.mu.Unlock()
	if open && !room {
		s.busy.Log(s.log, zap.WarnLevel, "a call is declined, since too many handlers are running", zap.String("url", r.from))
		s.declineRequest(r, "busy")
	}
}

func (s *Service[P, R]) handleRequest(caller memberLifetime, r request) {
	ctx, cancel := context.WithTimeout(caller.ctx, r.timeout)
	defer cancel()
	data, err := s.callHandler(ctx, r)

	s.mu.Lock()
	s.running--
	s.bytes -= len(r.parameter)
	stayed := s.comets[r.from].ctx == caller.ctx
	s.mu.Unlock()
	switch {
	case !stayed: // the next run of a CometD server uses the same ids again
	case errors.Is(err, context.DeadlineExceeded) && ctx.Err() != nil: // the caller has its own error for that
	case errors.Is(err, ErrIgnored):
		s.declineRequest(r, "ignored")
	case err != nil:
		s.sendResult(r, s.failureResult(r, err))
	default:
		s.sendResult(r, s.newEnvelope(r.id).With(fieldSucceeded, "true").With(fieldData, data))
	}
}

// callHandler calls the handler. As in CometD, a broadcast call that panics or cannot be decoded counts as ignored.
func (s *Service[P, R]) callHandler(ctx context.Context, r request) (data bayeux.RawJSON, err error) {
	if s.handler == nil {
		return "", ErrIgnored
	}
	defer func() {
		if fault := recover(); fault != nil {
			s.panics.Log(s.log, zap.ErrorLevel, "the handler of a service has panicked", zap.Any("panic", fault), zap.Stack("stack"))
			err = errors.New("the handler has panicked")
			if r.broadcast {
				err = ErrIgnored
			}
		}
	}()
	var parameter P
	if err := json.Unmarshal([]byte(r.parameter), &parameter); err != nil {
		s.malformed.Log(s.log, zap.WarnLevel, "the parameter of a call is of another type", zap.String("url", r.from))
		if r.broadcast {
			return "", ErrIgnored
		}
		return "", fmt.Errorf("the parameter: %.200v", err)
	}
	result, err := s.handler(ctx, r.from, parameter)
	if err != nil {
		return "", err
	}
	if data, err = s.encodeWithinLimit(result); err != nil {
		return "", fmt.Errorf("the result: %w", err)
	}
	return data, nil
}

func (s *Service[P, R]) failureResult(r request, err error) bayeux.RawJSON {
	data := bayeux.String(fmt.Sprintf("%.2000s", err))
	if f, ok := errors.AsType[*Failure](err); ok && f != nil {
		if chosen, err := s.encodeWithinLimit(f.Data); err == nil {
			data = chosen
		}
	}
	return s.newEnvelope(r.id).With(fieldSucceeded, "false").With(fieldData, data)
}

func (s *Service[P, R]) declineRequest(r request, why string) {
	if !r.firstWins {
		s.sendResult(r, s.failureResult(r, errors.New(why)).With(fieldDeclined, bayeux.String(why)))
	}
}

func (s *Service[P, R]) sendResult(r request, result bayeux.RawJSON) {
	if err := s.sendTo(r.from, s.result, result); err != nil {
		s.unanswered.Log(s.log, zap.WarnLevel, "the result of a call cannot be sent", zap.String("url", r.from), zap.Error(err))
	}
}
