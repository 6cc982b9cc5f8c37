package comet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
)

// Call answers remote calls, which CometD's clients send with remoteCall: messages with an id on /service/target. Each
// call runs in a goroutine of its own, without any lock, concurrently with all other messages of its caller. The result
// may be any value that [Channel.Publish] accepts as data. It is sent as soon as the call returns, in a message with
// the same channel, the same id and "successful":true. The caller also gets the usual reply to a publish, without data,
// before or after the result.
//
// If the call returns an error, the message has "successful":false and data such as
//
//	{"class":"*fs.PathError","message":"open x: file does not exist"}
//
// CometD reports exceptions in the same way. Clients thus see the text of the error. Return a *[Failure] to send data
// of your own instead. If the call panics, the class is "panic".
//
// The context ends after [Config.CallTimeout], when the caller's session ends, and when the comet
// stops. After the timeout, the caller gets an answer of class "timeout" at once. A call that
// ignores its context keeps counting towards [Config.MaxCalls] and MaxSessionCalls. [Server.Drain] waits for calls.
type Call func(ctx context.Context, m *Message) (result any, err error)

// Failure is an error of a [Call] with data of its own for the answer.
type Failure struct{ Data any }

func (f *Failure) Error() string { return fmt.Sprint("the call failed: ", f.Data) }

// HandleCall registers f for remote calls to a target, such as "time". The target may have parameters, as in
// "rooms/{room}/history" (see [Server.HandleService]). Calls beyond the limits are refused with 503::too_many_calls,
// which makes them fail at the client. f is not called for messages whose From is nil, such as those that the program
// publishes without a session. The error for an invalid target wraps [bayeux.ErrChannel].
func (s *Server) HandleCall(target string, f Call) (remove func(), err error) {
	return s.AdmitCalls(target, func(*Message) (Call, bayeux.Error) { return f, "" })
}

// AdmitCalls is [Server.HandleCall] for calls with limits of their own. admit runs before the caller gets its reply, and
// must not block. The call that it returns is always run. If that is nil, the caller gets the error.
func (s *Server) AdmitCalls(target string, admit func(*Message) (Call, bayeux.Error)) (remove func(), err error) {
	return s.addTemplateListener("call", "/service/"+strings.TrimPrefix(target, "/"), func(m *Message) bayeux.Error {
		if m.From == nil {
			return ""
		}
		return s.startCall(m, admit)
	})
}

// startCall starts a call, or says why not.
func (s *Server) startCall(m *Message, admit func(*Message) (Call, bayeux.Error)) bayeux.Error {
	if !s.calls.Enter() {
		return bayeux.ErrorTooManyCalls
	}
	in := *m.Message // copy it: the original goes on to the extensions
	m.Message = &in
	var once sync.Once
	answer := func(result any, err error) {
		once.Do(func() { s.answerCall(m, result, err) })
	}
	ctx, cancel := context.WithTimeoutCause(s.life, s.cfg.CallTimeout, errCallTimeout)
	session, running := (*session)(m.From), &runningCall{cancel, answer}
	end := func() {
		cancel()
		session.ensureExtras().calls.remove(running)
		s.calls.Exit()
	}
	var f Call
	bad := session.beginCall(running)
	if bad == "" {
		s.callSafely("a remote call", func() { f, bad = admit(m) })
	}
	if f == nil {
		end()
		return cmp.Or(bad, bayeux.ErrorTooManyCalls)
	}
	late := context.AfterFunc(ctx, func() { answer(nil, context.Cause(ctx)) })
	go func() {
		defer end()
		var result any
		err := errPanic
		s.callSafely("a remote call", func() { result, err = f(ctx, m) })
		late()
		answer(result, err)
	}()
	return ""
}

var (
	errCallTimeout = errors.New("the call took too long")
	errPanic       = errors.New("internal error")
)

// answerCall delivers the answer to a call.
func (s *Server) answerCall(m *Message, result any, err error) {
	if err == nil {
		if err = s.deliverAnswer(m, true, result); err == nil || errors.Is(err, ErrEnded) {
			return
		}
		s.log.Warn("the result of a remote call was not delivered", zap.String("channel", m.Channel), zap.Error(err))
	}
	if err := s.deliverAnswer(m, false, failureData(err)); err != nil && !errors.Is(err, ErrEnded) {
		s.log.Warn("the failure of a remote call was not delivered", zap.String("channel", m.Channel), zap.Error(err))
	}
}

// failureData is the data of an unsuccessful answer.
func failureData(err error) any {
	var own *Failure
	if errors.As(err, &own) {
		return own.Data
	}
	class := fmt.Sprintf("%T", err)
	switch {
	case errors.Is(err, errCallTimeout):
		class = "timeout"
	case errors.Is(err, errPanic):
		class = "panic"
	}
	return struct {
		Class   string `json:"class"`
		Message string `json:"message"`
	}{class, err.Error()}
}

func (s *Server) deliverAnswer(m *Message, successful bool, data any) error {
	out, err := newMessage(m.Channel, data)
	if err != nil {
		return err
	}
	if m.HasID {
		out.Set("id", bayeux.String(m.ID))
	}
	out.Set("successful", bayeux.RawJSON(fmt.Sprint(successful)))
	return m.From.deliverMessage(&Message{Message: out})
}

// calls tracks a session's running remote calls. Its lock is a leaf.
type calls struct {
	mu sync.Mutex
	// guarded by mu
	ended   bool
	running map[*runningCall]struct{}
	closes  time.Time // during a drain, when no more calls are taken, or a busy caller would never move
	onIdle  func()    // called once, when the last one has ended
}

type runningCall struct {
	cancel context.CancelFunc
	answer func(result any, err error) // only the first counts
}

// beginCall counts a call, or says why not. A client that was told to move would not get the result.
func (s *session) beginCall(call *runningCall) bayeux.Error {
	c := &s.ensureExtras().calls
	s.mu.Lock()
	defer s.mu.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.drain == drainDue && c.closes.IsZero() {
		c.closes = time.Now().Add(drainGrace)
	}
	switch {
	case s.drain == drainDone:
		return bayeux.ErrorSessionUnknown
	case c.ended, len(c.running) >= s.srv.cfg.MaxSessionCalls, s.drain == drainDue && time.Now().After(c.closes):
		return bayeux.ErrorTooManyCalls
	case c.running == nil:
		c.running = make(map[*runningCall]struct{})
	}
	c.running[call] = struct{}{}
	return ""
}

func (c *calls) remove(call *runningCall) {
	var then func()
	c.mu.Lock()
	delete(c.running, call)
	if len(c.running) == 0 {
		then, c.onIdle = c.onIdle, nil
	}
	c.mu.Unlock()
	if then != nil {
		then()
	}
}

// cancelAll cancels all running calls, whose results are no longer wanted.
func (c *calls) cancelAll() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ended = true
	for call := range c.running {
		call.cancel()
	}
}

// runningCalls returns the calls that have not returned.
func (s *session) runningCalls() []*runningCall {
	x := s.extras.Load()
	if x == nil {
		return nil
	}
	x.calls.mu.Lock()
	defer x.calls.mu.Unlock()
	return slices.Collect(maps.Keys(x.calls.running))
}

func (s *session) hasCalls() bool { return len(s.runningCalls()) > 0 }

// afterCalls calls f as soon as no call is running. It replaces an earlier f that still waits.
func (s *session) afterCalls(f func()) {
	c := &s.ensureExtras().calls
	c.mu.Lock()
	idle := len(c.running) == 0
	if !idle {
		c.onIdle = f
	}
	c.mu.Unlock()
	if idle {
		f()
	}
}

// failCalls tells the client that it will get no results. The calls go on.
func (s *session) failCalls() {
	for _, call := range s.runningCalls() {
		call.answer(nil, errCallTimeout)
	}
}
