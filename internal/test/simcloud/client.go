package simcloud

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/bayeux/resume"
	"github.com/halleycomet/halley/internal/test/memnet"
)

// Client is a Bayeux client on a host of its own. It subscribes to its channels again in each new session, and records
// what happens to it.
type Client struct {
	*memnet.Host
	*client.Client
	Transport client.Transport

	cloud    *Cloud
	channels []string
	connects chan struct{} // holds a token after a connection was established
	ctx      context.Context
	cancel   context.CancelFunc
	running  sync.WaitGroup

	mu sync.Mutex
	// Guarded by mu.
	session    string // as the callbacks know it
	handshakes int
	connected  bool
	subscribed map[string]time.Time // when the subscribe of each session was confirmed
	messages   []Message
	gaps       []resume.Gap
	errs       []error
}

// Message is a message that a client has received.
type Message struct {
	*bayeux.Message
	Session string // the clientId under which it arrived
}

// AddClients starts n clients that subscribe to the channels, and lets the cloud settle. They use long-polling and
// WebSocket in turn. Each connection goes to the first of the present balancers that accepts it.
func (c *Cloud) AddClients(n int, channels ...string) []*Client {
	c.Helper()
	return c.addClients(n, channels, func(*client.Config) {})
}

// AddResumingClients is AddClients with the option [Resume].
func (c *Cloud) AddResumingClients(n int, channels ...string) []*Client {
	c.Helper()
	return c.addClients(n, channels, Resume)
}

func (c *Cloud) addClients(n int, channels []string, option func(*client.Config)) []*Client {
	c.Helper()
	if len(c.Balancers) == 0 {
		c.Fatal("AddClients needs a balancer")
	}
	var addrs []string
	for _, b := range c.Balancers {
		addrs = append(addrs, b.Addr(BayeuxPort))
	}
	first := len(c.Clients)
	for i := range n {
		cfg := client.DefaultConfig("http://cloud.test/cometd")
		cfg.Transports = []client.Transport{[]client.Transport{client.LongPolling, client.WebSocket}[i%2]}
		option(&cfg)
		c.startClient(cfg, addrs, channels)
	}
	c.Settle()
	return slices.Clone(c.Clients[first:])
}

// AddClient starts a client of this very balancer or comet, and does not wait for it. The options change its default
// configuration, except for its dialling and the callbacks.
func (p *Process) AddClient(transport client.Transport, channels []string, options ...func(*client.Config)) *Client {
	p.cloud.Helper()
	cfg := client.DefaultConfig(p.URL())
	cfg.Transports = []client.Transport{transport}
	for _, option := range options {
		option(&cfg)
	}
	return p.cloud.startClient(cfg, []string{p.Addr(BayeuxPort)}, channels)
}

func (c *Cloud) startClient(cfg client.Config, addrs, channels []string) *Client {
	c.Helper()
	k := &Client{
		Host: c.Network.Host(fmt.Sprint("client-", len(c.Clients)+1)), Transport: cfg.Transports[0],
		cloud: c, channels: channels, connects: make(chan struct{}, 1), subscribed: map[string]time.Time{},
	}
	cfg.Proxy, cfg.Log = nil, zap.New(c.log).Named(k.Name())
	cfg.Dial = func(ctx context.Context, network, _ string) (conn net.Conn, err error) {
		for _, addr := range addrs {
			if conn, err = k.DialContext(ctx, network, addr); err == nil {
				break
			}
		}
		return conn, err
	}
	k.record(&cfg)
	var err error
	k.Client, err = client.New(cfg)
	c.must(err)
	k.ctx, k.cancel = context.WithCancel(context.Background())
	k.running.Go(func() {
		if err := k.Run(k.ctx); err != nil {
			k.update(func() { k.errs = append(k.errs, err) })
			cfg.Log.Warn("has given up", zap.Error(err))
		}
	})
	k.running.Go(k.keepSubscribed)
	c.Clients = append(c.Clients, k)
	return k
}

func (k *Client) update(change func()) {
	k.mu.Lock()
	defer k.mu.Unlock()
	change()
}

// record sets the callbacks.
func (k *Client) record(cfg *client.Config) {
	cfg.OnHandshake = func(r client.Reply) {
		k.update(func() {
			k.session = r.ClientID
			k.handshakes++
		})
	}
	cfg.OnConnect = func() {
		k.update(func() { k.connected = true })
		select {
		case k.connects <- struct{}{}:
		default:
		}
	}
	cfg.OnBreak = func(error) { k.update(func() { k.connected = false }) }
	cfg.OnDisconnect = cfg.OnBreak
	cfg.OnRetry = func(err error) { k.update(func() { k.errs = append(k.errs, err) }) }
	cfg.OnGap = func(gap resume.Gap) { k.update(func() { k.gaps = append(k.gaps, gap) }) }
	cfg.OnMessage = func(m *bayeux.Message) { k.update(func() { k.messages = append(k.messages, Message{m, k.session}) }) }
}

// keepSubscribed subscribes once in each session, and tries again each second if that fails.
func (k *Client) keepSubscribed() {
	var retry <-chan time.Time
	for done := ""; ; {
		select {
		case <-k.ctx.Done():
			return
		case <-k.connects:
		case <-retry:
		}
		id := k.ClientID()
		if id == done {
			continue
		}
		if len(k.channels) > 0 && k.Subscribe(k.ctx, k.channels...) != nil {
			retry = time.After(time.Second)
			continue
		}
		done = id
		k.update(func() { k.subscribed[id] = time.Now() })
	}
}

// Stop disconnects the client for good.
func (k *Client) Stop() {
	k.cancel()
	k.running.Wait()
}

// Ready reports whether the client is connected to a running comet and has subscribed. One that was stopped is ready.
func (k *Client) Ready() bool {
	id, comet := k.ClientID(), k.Comet()
	k.mu.Lock()
	defer k.mu.Unlock()
	_, hasSubscribed := k.subscribed[id]
	return k.ctx.Err() != nil || (k.connected && hasSubscribed && comet != nil && comet.Running() && comet.Server.Session(id) != nil)
}

// Comet returns the running comet that has the client's session, or else the one whose latest start has created it, or nil.
func (k *Client) Comet() *Comet {
	id := k.ClientID()
	for _, comet := range k.cloud.Comets {
		if comet.Running() && comet.Server.Session(id) != nil {
			return comet
		}
	}
	if i := slices.IndexFunc(k.cloud.Comets, func(comet *Comet) bool { return comet.created(id) }); i >= 0 {
		return k.cloud.Comets[i]
	}
	return nil
}

// Handshakes returns how many sessions the client has begun.
func (k *Client) Handshakes() int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.handshakes
}

// SubscribedAt returns when the client got the reply to its subscribe in a session, or the zero time.
func (k *Client) SubscribedAt(session string) time.Time {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.subscribed[session]
}

// Messages returns what the client has received on a channel.
func (k *Client) Messages(channel string) []Message {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(k.messages), func(m Message) bool { return m.Channel != channel })
}

// Errors returns why dials, handshakes and connects have failed so far, for errors.Is. It is nil if none has.
func (k *Client) Errors() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	return errors.Join(k.errs...)
}
