package object

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/cluster/oort"
	"github.com/halleycomet/halley/internal/loglimit"
)

// The fields of requests and results. CometD ignores the last two.
const (
	fieldCallID    = "oort.service.id"
	fieldSender    = "oort.service.url"
	fieldParameter = "oort.service.parameter"
	fieldSucceeded = "oort.service.result"
	fieldData      = "oort.service.data"
	fieldTimeout   = "halley.timeout"  // in a request: for how many milliseconds the caller waits
	fieldDeclined  = "halley.declined" // in a failure: why it is no answer of the handler; see [declines]
)

// Why a call has no result. After ErrLeft, as after the end of its context, the handler may have done its work, or
// may yet do it: a call that waits for a broken link is not taken back.
var (
	// ErrIgnored is what a [Handler] returns if its comet does not own what the call is about.
	ErrIgnored = errors.New("the call was ignored")
	// ErrBusy means that the comet runs too many handlers of the service, and has not started another.
	ErrBusy = errors.New("the service is busy")
	// ErrLeft means that a comet has left before it answered.
	ErrLeft = errors.New("the comet has left without an answer")
)

// declines has the values of fieldDeclined.
var declines = map[string]error{"ignored": ErrIgnored, "busy": ErrBusy}

// Failure is the error of a call whose handler has failed. A [Handler] may return one to choose the data.
type Failure struct {
	// Comet is the Oort URL of the comet that has answered.
	Comet string
	// Data is the text of the handler's error as a JSON string, or any other value that the handler has chosen.
	Data bayeux.RawJSON
}

func (f *Failure) Error() string { return fmt.Sprintf("the call has failed: %.200s", f.Data) }

// Handler answers a call from the comet with the Oort URL from. It may block, and may call services. Its context ends
// when the caller's time is up (after a minute for CometD's, which do not tell), when that comet leaves, and when the
// service is closed. If it panics, that is logged and the call fails.
type Handler[P, R any] func(ctx context.Context, from string, parameter P) (R, error)

// Service lets comets call each other with a parameter P for a result R, like CometD's OortService. Both travel as JSON,
// also within one comet. Its methods may be called from any goroutine.
//
// A call is sent once, and never repeated. Each runs in a goroutine of its own, so calls that overlap have no order. A
// comet runs at most 4,096 handlers of a service, with 64 MiB of parameters; further calls get [ErrBusy]. A comet that
// lacks the service does not answer. The first calls after the start wait for the links; see [oort.Cloud.WaitReady].
type Service[P, R any] struct {
	cloud                       *oort.Cloud // nil if the comet serves alone
	self                        string
	requests, broadcast, result string // channels
	handler                     Handler[P, R]
	limit                       int // of a parameter or result
	log                         *zap.Logger
	unregister                  func()
	handlers                    sync.WaitGroup
	linked                      atomic.Bool // the comets that were there at the start have joined

	malformed, unanswered, busy, panics loglimit.Limiter

	// mu is taken after the components' lock. No other is taken while it is held.
	mu             sync.Mutex
	closed         bool
	comets         map[string]memberLifetime // by URL, with this one
	calls          map[int64]*call
	lastID         int64
	running, bytes int // handlers, and their parameters
}

// memberLifetime lasts as long as one run of a comet is a member. The handlers of its calls end with it.
type memberLifetime struct {
	ctx context.Context
	end context.CancelFunc
}

// NewService joins the service of that name. A comet whose handler is nil only calls, and ignores the calls of others.
// A parameter or result may be as large as a part; see [PartSize]. The cloud may be nil.
func NewService[P, R any](cloud *oort.Cloud, name string, handler Handler[P, R], options ...Option) (*Service[P, R], error) {
	like, err := newShared(nil, name, kindValue, "0", "", options) // names and options are those of objects
	if err != nil {
		return nil, err
	}
	s := &Service[P, R]{
		cloud: cloud, handler: handler, limit: like.limit, log: zap.NewNop(), unregister: func() {},
		requests: "/service/oort/service/" + name, broadcast: "/oort/service/" + name, result: "/service/oort/service/" + name + "/result",
		comets: map[string]memberLifetime{}, calls: map[int64]*call{},
		// A late result for an earlier run at this URL must not fit a call of this one.
		lastID: rand.Int64N(1 << 52),
	}
	if cloud == nil {
		s.onJoin(oort.Member{})
		return s, nil
	}
	s.self, s.log = cloud.URL(), cloud.Log().Named("object").With(zap.String("service", name))
	s.onJoin(oort.Member{URL: s.self})
	s.unregister, err = cloud.Register(oort.Component{
		Channels: []string{s.requests, s.broadcast, s.result}, OnJoin: s.onJoin, OnLeave: s.onLeave, OnMessage: s.onMessage,
	})
	if err != nil {
		return nil, like.wrapError(err)
	}
	return s, nil
}

// Close fails the calls that wait with [ErrClosed], ends the contexts of the handlers, and waits for them. So a handler
// must not call it.
func (s *Service[P, R]) Close() {
	s.unregister()
	s.mu.Lock()
	s.closed = true
	for _, c := range s.calls {
		c.finish("", ErrClosed)
	}
	for _, p := range s.comets {
		p.end()
	}
	s.mu.Unlock()
	s.handlers.Wait()
}

func (s *Service[P, R]) onJoin(m oort.Member) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var p memberLifetime
	p.ctx, p.end = context.WithCancel(context.Background())
	s.comets[m.URL] = p
}

func (s *Service[P, R]) onLeave(m oort.Member) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p, ok := s.comets[m.URL]; ok {
		p.end()
		delete(s.comets, m.URL)
	}
	for _, c := range s.calls {
		c.markUnanswered(m.URL, fmt.Errorf("%s: %w", m.URL, ErrLeft))
	}
}

// onMessage takes the sender from the link, not from what the message claims.
func (s *Service[P, R]) onMessage(from oort.Member, m *bayeux.Message) {
	var id *int64
	succeeded := m.Data.Field(fieldSucceeded)
	switch {
	case json.Unmarshal([]byte(m.Data.Field(fieldCallID)), &id) != nil || id == nil,
		m.Channel == s.result && succeeded != "true" && succeeded != "false":
		s.malformed.Log(s.log, zap.WarnLevel, "a comet has sent a malformed call or result", zap.String("url", from.URL))
	case m.Channel == s.result:
		s.handleResult(from.URL, *id, m.Data)
	default:
		s.startHandler(readRequest(from.URL, *id, m.Data, m.Channel == s.broadcast))
	}
}

// sendTo sends to another comet, or to this one.
func (s *Service[P, R]) sendTo(url, channel string, data bayeux.RawJSON) error {
	if url != s.self {
		return s.cloud.Send(url, channel, data)
	}
	s.onMessage(oort.Member{URL: url}, &bayeux.Message{Channel: channel, Data: data})
	return nil
}

// encodeWithinLimit returns a value as JSON that neither breaks a link nor is refused there.
func (s *Service[P, R]) encodeWithinLimit(value any) (bayeux.RawJSON, error) {
	text, err := encodeValue(value)
	if errors.Is(err, ErrNull) {
		return "null", nil
	}
	return text, cmp.Or(err, checkSize(len(text), 1, s.limit))
}

// newEnvelope has the fields that requests and results share.
func (s *Service[P, R]) newEnvelope(id int64) bayeux.RawJSON {
	return bayeux.RawJSON(fmt.Sprintf(`{%q:%d,%q:%s}`, fieldCallID, id, fieldSender, bayeux.String(s.self)))
}

func (s *Service[P, R]) isClosed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closed
}
