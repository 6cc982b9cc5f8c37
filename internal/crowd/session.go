package crowd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/resume"
	"github.com/halleycomet/halley/internal/metafields"
)

// Client is the owner of a [Session], which calls it back.
type Client interface {
	// ReplyTimeout returns how long to wait for an answer that the server may hold for some time.
	ReplyTimeout(held time.Duration) time.Duration
	// Received gets each frame or answer unparsed, and must not keep it.
	Received(text []byte)
	// Replied gets each reply to a publish.
	Replied(m *bayeux.Message)
}

// Session is a client's side of Bayeux, over one link after another. When to try again is the client's decision. All
// fields and methods belong to one goroutine, unless they say otherwise.
type Session struct {
	Link   Link   // nil: not connected
	ID     string // "" before the first handshake
	Advice Advice

	client  Client
	mu      sync.Mutex  // held to change Link, and for its deadline
	pending chan frame  // a receive that outlasted a pause, or nil
	timer   *time.Timer // sends the next connect after the interval, or nil
	held    atomic.Bool
	ext     extensions
	fields  *metafields.Template
	user    int

	lastID    int64 // of an imitation's requests
	received  int64 // by ConnectByCount, in this session
	imitation Imitation

	keepAdvice  bool
	keepID      bool
	interrupted bool // guarded by mu
}

// Options say how a session differs from that of CometD's JavaScript client without extensions.
type Options struct {
	// Ack asks for the ack extension.
	Ack bool
	// KeepAdvice keeps the fields that a new advice omits. Otherwise they revert to their defaults.
	KeepAdvice bool
	// KeepID sends the former session's clientId in a handshake, as CometD's Java client does.
	KeepID bool
	// Resume, if set, makes the client continue durable channels where it left off, and is told of gaps. What the client
	// has had does not reach [Client.Received] again.
	Resume func(resume.Gap)
	// Imitation makes the session behave like Halley's browser client. Do not combine it with Ack or Resume.
	Imitation Imitation
	// Fields are added to each /meta/ message, with User as their {n}.
	Fields *metafields.Template
	User   int
}

// Init prepares a session, which is part of its client in order to save memory.
func (s *Session) Init(c Client, o Options) {
	s.client, s.Advice, s.keepAdvice, s.ext.wantAck = c, defaultAdvice, o.KeepAdvice, o.Ack || o.Imitation == ConnectByBatch
	s.keepID = o.KeepID
	s.imitation = o.Imitation
	s.fields = o.Fields
	s.user = o.User
	if o.Resume != nil {
		s.ext.resumer = &resumer{onGap: o.Resume}
	}
}

// Dial opens a link if there is none. The arguments are those of [Dialer.Open].
func (s *Session) Dial(ctx context.Context, d *Dialer, t Transport, client int, cookies *Jar) error {
	if s.Link != nil {
		return nil
	}
	l, err := d.Open(ctx, t, client, cookies)
	if err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	s.setLink(l)
	return nil
}

func (s *Session) setLink(l Link) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Link = l
}

// Handshake begins a new session.
func (s *Session) Handshake() error {
	if !s.keepID {
		s.ID = ""
	}
	formerID := ""
	if s.ID != "" {
		formerID = `,"clientId":"` + s.ID + `"`
	}
	const fields = `"version":"1.0","minimumVersion":"1.0","supportedConnectionTypes":["%s"]%s`
	reply, err := s.roundTrip("1", bayeux.MetaHandshake, fields, s.transport(), formerID)
	if err != nil {
		return err
	}
	// The clone does not keep the whole reply in memory.
	s.ID = strings.Clone(reply.ClientID)
	if s.ID == "" {
		return errors.New("the reply to the handshake has no clientId")
	}
	return s.beginImitation(reply)
}

// Subscribe subscribes to one or more channels.
func (s *Session) Subscribe(channels ...string) error {
	subscription := `"` + strings.Join(channels, `","`) + `"`
	if len(channels) > 1 {
		subscription = "[" + subscription + "]"
	}
	if r := s.ext.resumer; r != nil {
		r.subscribing = slices.Clone(channels) // so that the callers' slices need not be on the heap
	}
	_, err := s.roundTrip("2", bayeux.MetaSubscribe, `"clientId":"%s","subscription":%s`, s.ID, subscription)
	return err
}

// Connect makes the first connect of a session or link. It asks for an answer at once, and waits for it.
func (s *Session) Connect() error {
	_, err := s.roundTrip("3", bayeux.MetaConnect, `"clientId":"%s","connectionType":"%s","advice":{"timeout":0}`, s.ID, s.transport())
	return err
}

// SendHeldConnect sends, after an interval, the connect that the server holds. The caller then passes what the link receives to
// [Session.Handle].
func (s *Session) SendHeldConnect(ctx context.Context, interval time.Duration) error {
	l, request := s.Link, s.encodeHeldConnect()
	if interval > 0 && l.Duplex() {
		// Frames are read during the interval. If the connect cannot be sent, closing the socket ends the read too.
		s.setReplyDeadline(interval + s.Advice.Timeout)
		s.timer = time.AfterFunc(interval, func() {
			s.held.Store(true)
			if l.Send(request) != nil {
				l.Close()
			}
		})
		return nil
	}
	if err := Sleep(ctx, interval); err != nil {
		return err
	}
	s.setReplyDeadline(s.Advice.Timeout)
	s.held.Store(true)
	return l.Send(request)
}

// RepeatHeldConnect sends the connect of SendHeldConnect again after a failure, and waits for the next response or frame.
// A WebSocket may deliver messages first, and then the connect is still held.
func (s *Session) RepeatHeldConnect(ctx context.Context) (isStillHeld bool, _ error) {
	if err := s.SendHeldConnect(ctx, 0); err != nil {
		return false, err
	}
	f := s.receiveFrame()
	connected, err := s.Handle(f.text, f.err)
	return !connected && err == nil, err
}

// Held reports whether the connect of SendHeldConnect waits for its answer. Any goroutine may call it.
func (s *Session) Held() bool { return s.held.Load() }

// Listen receives and reconnects until something fails. Call SendHeldConnect first.
func (s *Session) Listen(ctx context.Context) error {
	for {
		connected, err := s.Handle(s.Link.Receive())
		if connected && err == nil {
			err = s.SendHeldConnect(ctx, s.Advice.Interval)
		}
		if err != nil {
			return err
		}
	}
}

// Disconnect ends the session. Over long-polling it uses a connection of its own, and reports whether the server has
// confirmed it within timeout. Another goroutine may be in Listen.
func (s *Session) Disconnect(ctx context.Context, timeout time.Duration) (confirmed bool) {
	if s.Link == nil || s.ID == "" {
		return false
	}
	request := fmt.Appendf(nil, `[{"id":"5","channel":"/meta/disconnect","clientId":"%s"}]`, s.ID)
	p := Publisher{Link: s.Link.ForSending(ctx), Timeout: timeout}
	if !p.Link.Duplex() {
		defer context.AfterFunc(ctx, p.Link.Close)()
		defer p.Link.Close()
	}
	if p.Send(s.addFields(request)) != nil {
		return false // a dead connection needs no goodbye
	}
	replies, _ := p.Replies()
	return len(replies) > 0 && replies[0].Successful
}

// Close closes the link.
func (s *Session) Close() {
	if s.timer != nil {
		s.timer.Stop()
	}
	s.held.Store(false)
	s.Link.Close()
	if s.pending != nil {
		<-s.pending
		s.pending = nil
	}
}

// HangUp closes the link, if there is one, so that Dial opens another.
func (s *Session) HangUp() {
	if s.Link != nil {
		s.Close()
		s.setLink(nil)
	}
}

func (s *Session) transport() Transport {
	if s.Link.Duplex() {
		return WebSocket
	}
	return LongPolling
}

func (s *Session) encodeHeldConnect() []byte {
	const fields = `"clientId":"%s","connectionType":"%s"`
	if s.imitation == NoImitation {
		return s.encodeRequest("4", bayeux.MetaConnect, fields, s.ID, s.transport())
	}
	hold := min(ConnectHold, cmp.Or(s.Advice.Timeout, ConnectHold))
	return s.encodeRequest("4", bayeux.MetaConnect, fields+`,"advice":{"timeout":%d}`, s.ID, s.transport(), hold.Milliseconds())
}

// encodeRequest returns a message with fields. The ids only need to differ within a session, and an imitation numbers its
// requests itself. The id comes first as with CometD's clients, because a balancer takes a client that puts it last for Faye's.
func (s *Session) encodeRequest(id, channel, fields string, args ...any) []byte {
	if s.imitation != NoImitation {
		return s.addFields(s.imitateRequest(channel, fields, args...))
	}
	b := append(make([]byte, 0, 192), `[{"id":"`...)
	b = append(append(b, id...), `","channel":"`...)
	b = append(append(b, channel...), `",`...)
	return s.addFields(append(s.ext.appendExt(fmt.Appendf(b, fields, args...), channel), "}]"...))
}

func (s *Session) addFields(request []byte) []byte {
	return metafields.Add(request, s.fields.For(s.user))
}

// roundTrip sends a request and waits for its successful reply.
func (s *Session) roundTrip(id, channel, fields string, args ...any) (reply *bayeux.Message, err error) {
	s.setReplyDeadline(0)
	err = s.Link.Send(s.encodeRequest(id, channel, fields, args...))
	for err == nil {
		f := s.receiveFrame()
		if reply, err = s.findReply(f, channel); reply != nil {
			return reply, nil
		}
	}
	return nil, &RequestError{channel, err}
}

// Advice is the latest advice that a session has received.
type Advice struct {
	Reconnect                      bayeux.Reconnect
	Interval, Timeout, MaxInterval time.Duration
}

var defaultAdvice = Advice{Timeout: time.Minute}

// update applies the advice of a reply, if it has one.
func (a *Advice) update(text bayeux.RawJSON, keepOmitted bool) {
	n, ok := bayeux.ParseAdvice(text)
	if !ok {
		return
	}
	if !keepOmitted {
		*a = defaultAdvice
	}
	// The clone does not keep the whole reply in memory.
	a.Reconnect = cmp.Or(bayeux.Reconnect(strings.Clone(string(n.Reconnect))), a.Reconnect)
	a.MaxInterval = cmp.Or(n.MaxInterval, a.MaxInterval)
	if n.Interval >= 0 {
		a.Interval = n.Interval
	}
	if n.Timeout >= 0 {
		a.Timeout = n.Timeout
	}
}
