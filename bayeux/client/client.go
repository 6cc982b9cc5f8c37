package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http/cookiejar"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
)

// Client is a Bayeux client. It has one session at a time with one server, and creates a new one
// when the server has lost it. Its methods may be called from any goroutine.
type Client struct {
	// Fixed after construction.
	cfg          Config
	log          *zap.Logger
	url          string
	jar          *cookiejar.Jar
	site         *url.URL // whose cookies the jar keeps
	inbox        *inbox
	positions    *positions    // nil without Config.Durable
	inFlight     chan struct{} // one element for each batch that waits
	retryNow     chan struct{} // holds one token after RetryNow
	lastID       atomic.Uint64
	began        atomic.Bool
	handshakes   atomic.Uint64
	breaks       atomic.Uint64
	lateReplies  atomic.Uint64
	ignoredFrame atomic.Uint64

	// Guarded by mu.
	mu      sync.Mutex
	session *session // nil while there is none
}

// session is what a successful handshake made.
type session struct {
	id       string
	conn     connection    // nil while the connection is down; guarded by Client.mu
	handled  chan struct{} // closed when OnHandshake has returned
	receipt  *receipt      // nil if the server does not use receipts
	acks     *acks         // nil if it does not use the ack extension
	requests *requests     // nil without Config.Durable
}

// connection is one connection to the server: a WebSocket, or the connections of
// long-polling.
type connection interface {
	transport() Transport
	// exchange sends messages and returns their replies, in the order of the
	// requests. After ErrTimeout a WebSocket is closed.
	exchange(ctx context.Context, out batch, wait time.Duration) ([]Reply, error)
	// broken is closed when the connection can no longer be used.
	broken() <-chan struct{}
	// failure says why it is broken.
	failure() error
	// sendReceipt reports the number of received messages to the server, if the transport can do so outside a
	// request.
	sendReceipt(received uint64)
	// close ends the connection within the bound of ctx, and leaves nothing alive.
	close(ctx context.Context, reason string)
}

// New creates a client. It starts nothing; see [Client.Run].
func New(cfg Config) (*Client, error) {
	if cfg.Log == nil {
		cfg.Log = zap.NewNop()
	}
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("bayeux client: %w", err)
	}
	jar, err := cookiejar.New(nil)
	if err != nil {
		return nil, fmt.Errorf("bayeux client: %w", err)
	}
	cfg.Header = cfg.Header.Clone()
	cfg.TLS = cfg.TLS.Clone()
	cfg.Transports = slices.Clone(cfg.Transports)
	c := &Client{
		cfg:      cfg,
		log:      cfg.Log,
		inbox:    newInbox(cfg.MaxQueue),
		inFlight: make(chan struct{}, cfg.MaxInFlight),
		retryNow: make(chan struct{}, 1),
		jar:      jar,
	}
	if cfg.Durable {
		c.positions = newPositions()
	}
	c.url, _ = httpURL(cfg.URL)
	c.site, _ = url.Parse(c.url)
	c.site.Host = cmp.Or(cfg.Header.Get("Host"), c.site.Host)
	return c, nil
}

// ErrStarted: Run was called a second time.
var ErrStarted = errors.New("client has been started before")

// Run keeps a session connected until ctx ends. It then sends a /meta/disconnect, waits up to
// DisconnectTimeout for the reply, and returns nil. It returns earlier only if the server does not
// want the client to continue, with an error that wraps [ErrAdvisedNone], [ErrServerDisconnect] or
// [ErrNoTransport]. After all other failures it tries again.
//
// OnMessage is not called after ctx has ended. If the server has ended the session, all messages
// that came before are delivered. When Run returns, no callback is running and all goroutines of
// the client have ended. A client runs only once.
func (c *Client) Run(ctx context.Context) error {
	if c.began.Swap(true) {
		return ErrStarted
	}
	delivered := make(chan struct{})
	go func() {
		defer close(delivered)
		c.runCallbacks()
	}()
	stop := context.AfterFunc(ctx, c.inbox.discardMessages)
	defer stop()
	r := newRunner(c)
	err := r.loop(ctx)
	if ctx.Err() != nil {
		err = nil
	}
	r.shutDown(err)
	c.inbox.close()
	<-delivered
	return err
}

// ClientID returns the id of the session, or an empty string if there is none.
func (c *Client) ClientID() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.session == nil {
		return ""
	}
	return c.session.id
}

// Batch sends all requests in one frame or HTTP request and returns the replies in the same order.
// Unsuccessful replies are not an error of Batch; see [Reply.Err]. Batches from one goroutine are
// sent in the order of the calls. If the positions of [Config.Durable] enlarge a batch to more than 4 KiB, it is sent in
// parts, one after the other. With [Config.Durable], a batch also waits until earlier subscribes and unsubscribes of the
// same channels have been answered, and one whose ctx has ended after it was sent still takes effect.
//
// After an error other than [ErrNoSession] and [ErrBusy], it is unknown what the server has done.
// Nothing is ever sent twice, except a subscribe of [Config.Durable] whose reply has [bayeux.ExtDelayed].
func (c *Client) Batch(ctx context.Context, reqs []Request) ([]Reply, error) {
	if len(reqs) == 0 {
		return nil, nil
	}
	c.mu.Lock()
	var s session
	if c.session != nil {
		s = *c.session
	}
	c.mu.Unlock()
	select {
	case c.inFlight <- struct{}{}:
	default:
		c.positions.noteOutcome(s.requests, reqs, nil, ErrBusy)
		return nil, ErrBusy
	}
	if t := c.positions.takeTurn(s.requests, reqs); t != nil {
		return c.runBatchInTurn(ctx, new(s), t, reqs)
	}
	defer func() { <-c.inFlight }()
	return c.runBatch(ctx, &s, reqs)
}

func (c *Client) runBatch(ctx context.Context, s *session, reqs []Request) ([]Reply, error) {
	if err := c.positions.applyRequestedOrigins(reqs); err != nil {
		return nil, err
	}
	replies, err := c.sendBatch(ctx, s, reqs)
	if err == nil && s.requests != nil {
		replies, err = c.repeatDelayed(ctx, s, reqs, replies)
	}
	c.positions.noteOutcome(s.requests, reqs, replies, err)
	return replies, err
}

func (c *Client) sendBatch(ctx context.Context, s *session, reqs []Request) ([]Reply, error) {
	if s.conn == nil {
		return nil, ErrNoSession
	}
	select {
	case <-s.conn.broken(): // Run has yet to notice.
		return nil, ErrNoSession
	default:
	}
	msgs, added := make([]wireMessage, len(reqs)), 0
	for i := range reqs {
		msgs[i] = reqs[i].encode(c.nextID(), s.id)
		c.positions.addMarks(&msgs[i], reqs[i].Subscription)
		added += len(msgs[i].Ext) - len(reqs[i].Ext)
	}
	out, err := c.encodeBatch(msgs...)
	if err != nil {
		return nil, fmt.Errorf("bayeux client: %w", err)
	}
	if limit := max(len(out.body)-added, minPart); len(out.body) > limit {
		return c.sendInParts(ctx, s.conn, msgs, limit)
	}
	return s.conn.exchange(ctx, out, c.cfg.MaxNetworkDelay)
}

// sendOne sends a batch of one and makes an unsuccessful reply an error.
func (c *Client) sendOne(ctx context.Context, req Request) error {
	replies, err := c.Batch(ctx, []Request{req})
	if err != nil {
		return err
	}
	return replies[0].Err()
}

// Subscribe subscribes to the channels with one message, and returns when the server has replied. A
// refusal is a *[ReplyError]. Subscriptions end with the session, so subscribe in OnHandshake.
func (c *Client) Subscribe(ctx context.Context, channels ...string) error {
	return c.sendOne(ctx, SubscribeRequest(channels...))
}

// Unsubscribe removes subscriptions to the channels.
func (c *Client) Unsubscribe(ctx context.Context, channels ...string) error {
	return c.sendOne(ctx, UnsubscribeRequest(channels...))
}

// Publish publishes data, one JSON value, to a channel and waits until the server has accepted it.
func (c *Client) Publish(ctx context.Context, channel string, data bayeux.RawJSON) error {
	return c.sendOne(ctx, PublishRequest(channel, data))
}

// Stats holds counters since New.
type Stats struct {
	Handshakes  uint64 // successful ones
	Breaks      uint64 // connections that broke
	Received    uint64 // messages handed to OnMessage
	Dropped     uint64 // messages lost to ErrOverflow, or not delivered when ctx ended
	LateReplies uint64 // replies that nobody waited for
	Ignored     uint64 // binary frames
}

// Stats returns the counters.
func (c *Client) Stats() Stats {
	received, dropped := c.inbox.counts()
	return Stats{
		Handshakes:  c.handshakes.Load(),
		Breaks:      c.breaks.Load(),
		Received:    received,
		Dropped:     dropped,
		LateReplies: c.lateReplies.Load(),
		Ignored:     c.ignoredFrame.Load(),
	}
}

func (c *Client) nextID() string { return strconv.FormatUint(c.lastID.Add(1), 10) }
