package demopage

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/web/origins"
)

// Comet is a comet as the page shows it.
type Comet struct {
	Name     string `json:"name"`
	Label    string `json:"label"`    // display name
	Tag      string `json:"tag"`      // of its clientIds; empty while it does not run
	URL      string `json:"url"`      // its own, behind the balancer
	State    string `json:"state"`    // as the balancer sees it
	Running  bool   `json:"running"`  // nobody has ended it
	Starts   bool   `json:"starts"`   // once it is down, the page can start it again
	Returns  bool   `json:"returns"`  // it is down, and Docker is expected to start it again by itself
	Drains   bool   `json:"drains"`   // it gets no new sessions
	Sessions int    `json:"sessions"` // all of them
}

// Fleet is the set of comets that the page shows and its buttons control.
type Fleet interface {
	Comets() []Comet
	// Kill ends a comet as a crash does.
	Kill(name string) error
	// Drain moves a comet's clients to other comets.
	Drain(name string) error
	// Start puts a comet back in service after Kill or Drain.
	Start(name string) error
}

// Errors returned by a Fleet.
var (
	// ErrNoComet means that no comet has the given name.
	ErrNoComet = errors.New("no such comet")
	// ErrNotNow is wrapped by errors for actions that are not possible at the moment.
	ErrNotNow = errors.New("not possible now")
)

// DurableChannels returns what the comets have to keep for the page to miss nothing. Nobody publishes on /demo/now: a
// subscription to it tells a tab where the log ends.
func DurableChannels() []string { return []string{numbersChannel, "/demo/now", "/chat/*"} }

// Config says what is shown.
type Config struct {
	Fleet Fleet
	// Origins lists other sites whose pages may send commands.
	Origins []string
	// Cookie is the one that pins a browser to a comet.
	Cookie bayeux.Cookie
	// URL is the balancer's, for clients of this process.
	URL string
	// Rebalancing, if set, reports whether the balancer is evening out the load.
	Rebalancing func() bool
	// TagOfSession, if set, returns the tag of the comet that has a session. Otherwise sessions are taken to stay where they began.
	TagOfSession func(clientID string) string
	Log          *zap.Logger
}

// Show serves the page and runs the clients shown on it.
type Show struct {
	// Fixed after construction.
	fleet         Fleet
	hasOrigins    bool // there are origins of other sites
	origins       origins.Policy
	cookie        bayeux.Cookie
	url           string
	isRebalancing func() bool         // may be nil
	tagOfSession  func(string) string // may be nil
	dialer        *crowd.Dialer
	log           *zap.Logger
	addClients    chan int      // number of clients to add; 0 removes all
	faulted       chan struct{} // wakes the publisher
	ended         chan struct{} // closed when Run returns

	pinned     atomic.Uint32 // how many browsers got their cookie with the page
	lastViewed atomic.Int64  // when the page was last viewed, in Unix nanoseconds
	resumeOff  atomic.Bool   // the page's switch is off: clients begin each session without their positions

	mu        sync.Mutex
	number    int64      // guarded by mu, like all below: the latest number, published or in flight
	confirmed int64      // the latest that was confirmed
	publisher string     // the session that published it
	visitors  []*visitor // by their number
	fault     fault
}

// New returns a Show. Call Run to start it.
func New(ctx context.Context, cfg Config) (*Show, error) {
	policy, err := origins.Parse(cfg.Origins)
	if err != nil {
		return nil, err
	}
	s := &Show{
		fleet: cfg.Fleet, hasOrigins: len(cfg.Origins) > 0, origins: policy, cookie: cfg.Cookie, url: cfg.URL, isRebalancing: cfg.Rebalancing,
		tagOfSession: cfg.TagOfSession,
		log:          cmp.Or(cfg.Log, zap.NewNop()), addClients: make(chan int), faulted: make(chan struct{}, 1), ended: make(chan struct{}),
	}
	s.dialer, err = crowd.NewDialer(ctx, cfg.URL, unverifiedTLSConfig(), "", replyTimeout)
	if err != nil {
		return nil, err
	}
	return s, nil
}

// Clients are added by a button, and removed when nobody has viewed the page for a long time.
const (
	maxVisitors        = 120
	visitorIdleTimeout = 10 * time.Minute
)

// Run publishes the numbers and adds and removes clients until ctx ends.
func (s *Show) Run(ctx context.Context) error {
	defer close(s.ended)
	s.mu.Lock()
	s.number = time.Now().Unix() * rangeSize
	s.mu.Unlock()
	var all sync.WaitGroup
	defer all.Wait()
	all.Go(func() { s.publishNumbers(ctx) })
	tick := time.NewTicker(time.Minute)
	defer tick.Stop()
	for {
		more := 0
		select {
		case <-ctx.Done():
			return nil
		case more = <-s.addClients:
		case <-tick.C:
			if s.viewedWithin(visitorIdleTimeout) {
				continue
			}
		}
		if more == 0 {
			s.removeVisitors()
			continue
		}
		for range more {
			if v := s.newVisitor(); v != nil {
				staying, leave := context.WithCancel(ctx)
				v.leave = leave
				all.Go(func() {
					defer leave()
					v.run(staying)
				})
			}
		}
	}
}

// removeVisitors has all clients leave.
func (s *Show) removeVisitors() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range s.visitors {
		v.leaving = true
		v.leave()
	}
	s.visitors = nil
}

// viewedWithin reports whether the page was viewed that recently.
func (s *Show) viewedWithin(within time.Duration) bool {
	return time.Since(time.Unix(0, s.lastViewed.Load())) < within
}

// state is what GET /demo/state answers.
type state struct {
	Comets  []Comet        `json:"comets"`
	Number  int64          `json:"number"`  // the last that was published
	Speaker string         `json:"speaker"` // the comet on which it was published
	Holder  string         `json:"holder"`  // the tag of the comet that has the session named in the request, or empty
	Resume  bool           `json:"resume"`  // clients continue durable channels after a move
	Clients []visitorState `json:"clients"`
	Fault   faultReport    `json:"fault"`
}

// visitorState is a client that this process runs.
type visitorState struct {
	Number    int    `json:"number"`
	Transport string `json:"transport"`
	Comet     string `json:"comet"` // empty while it has none
	Got       int64  `json:"got"`   // messages
}

func (s *Show) currentState() state {
	s.lastViewed.Store(time.Now().UnixNano())
	now := state{Comets: s.fleet.Comets(), Resume: !s.resumeOff.Load(), Clients: []visitorState{}}
	at := func(session string) string {
		if i := s.cometOf(now.Comets, session); i >= 0 {
			return now.Comets[i].Name
		}
		return ""
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now.Number, now.Speaker = s.number, at(s.publisher)
	for _, v := range s.visitors {
		c := visitorState{Number: v.number, Transport: string(v.transport), Got: v.received}
		if v.connected {
			c.Comet = at(v.session)
		}
		now.Clients = append(now.Clients, c)
	}
	s.markStranded(now.Comets, time.Now())
	now.Fault = s.reportFault()
	return now
}

// runCommand applies a button's command to a comet, and records kills and drains as faults.
func (s *Show) runCommand(name, verb string) error {
	label := name
	for _, c := range s.fleet.Comets() {
		if c.Name == name {
			label = c.Label
		}
	}
	switch verb {
	case "kill", "stop":
		return s.causeFault(label+" was killed", name, s.fleet.Kill)
	case "drain":
		return s.causeFault(label+" was drained", name, s.fleet.Drain)
	case "start":
		return s.fleet.Start(name)
	}
	return ErrUnknownCommand
}

// ErrUnknownCommand means that a command is not kill, drain or start.
var ErrUnknownCommand = errors.New("unknown command; use kill, drain or start")
