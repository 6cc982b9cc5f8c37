package presence

import (
	"cmp"
	"container/list"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/cluster/oort"
	"github.com/halleycomet/halley/cluster/oort/object"
	"github.com/halleycomet/halley/cluster/oort/seti"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/invalid"
	"github.com/halleycomet/halley/internal/loglimit"
)

// Prefix stands before a channel's name in that of the channel on which clients hear who is there.
const Prefix = "/presence"

// linger is how long a user stays present after the last subscription has ended, or its comet has left.
const linger = 10 * time.Second

// ErrChannel means that a channel has no presence.
var ErrChannel = errors.New("the channel is a pattern, or not among the presence channels")

// Config is the configuration of a [Presence].
type Config struct {
	// Channels [presence-channels] are the channels and patterns that have presence. Give all comets the same.
	Channels []string
	// Server has the sessions, and Users knows whose they are. Both are required.
	Server *comet.Server
	Users  *seti.Seti
	// Cloud is the server's cloud. Nil: the comet serves alone.
	Cloud *oort.Cloud
	// PeerQueue is how many messages the server queues for another comet. Default: 10,000 or more.
	PeerQueue int
	// Synced is closed when the gossip has found the other comets. Nil: there is no gossip.
	Synced <-chan struct{}
	// Log receives what an operator should know. Default: nothing is logged.
	Log *zap.Logger
}

// Validate reports all bad channels.
func (c *Config) Validate() error {
	var errs invalid.Errors
	errs.Each("presence-channels", c.Channels, func(name string) error {
		if !bayeux.ValidChannel(name) || !mayHavePresence(name) {
			return fmt.Errorf("%q is not a broadcast channel or a pattern such as /rooms/*, or lies below %s", name, Prefix)
		}
		return nil
	})
	return errs.Err()
}

func mayHavePresence(channel string) bool {
	return bayeux.KindOf(channel) == bayeux.Broadcast && !comet.Reserved(channel) && !strings.HasPrefix(channel, Prefix+"/")
}

// Presence is a comet's knowledge of who is where in its cloud. Its methods may be called from any goroutine.
type Presence struct {
	// Fixed after construction.
	channels  []string
	users     *seti.Seti
	cloud     *oort.Cloud // nil for a comet that serves alone, and so is shared
	shared    *object.Map[pair, int]
	burst     int // how many changes go out in a sharePeriod
	synced    <-chan struct{}
	ready     chan struct{} // closed when the other comets have said who is there
	wake      chan struct{} // holds one token when an audience is due
	log       *zap.Logger
	uncounted prometheus.Counter
	warnings  loglimit.Limiter

	mu sync.Mutex
	// The whole cloud (rooms.go).
	rooms map[string]map[string]int // for each room and user, how many comets have the pair, and 1 more for an orphan
	pairs int
	// This comet's users (local.go).
	seats    map[seat]*stay
	stays    map[pair]*stay
	ending   list.List // the stays without sessions, the oldest first
	perUser  map[string]int
	bytes    int
	unshared changes[pair]
	// The other comets (share.go, handover.go), by their URLs.
	parts         map[string]map[pair]struct{}
	sharedEntries int                  // the entries of the shared map, as far as onChange has come
	peers         map[string]bool      // those that have presence, and whether their handover is complete
	gone          map[string]time.Time // those that have left, and until when their pairs are kept
	orphans       map[pair]time.Time   // these pairs
	nextOrphan    time.Time            // none ends earlier
	// This comet's watchers (watch.go).
	audiences map[string]*audience // by room
	due       map[*audience]struct{}
	watchers  int
}

// New creates a Presence, and installs it in the server, the Seti and the cloud. Call it before the server's first
// request. It starts nothing; see [Presence.Run].
func New(cfg Config) (*Presence, error) {
	if cfg.Server == nil || cfg.Users == nil {
		return nil, errors.New("presence: no server, or no users")
	}
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("presence: %w", err)
	}
	p := &Presence{
		users: cfg.Users, cloud: cfg.Cloud, synced: cfg.Synced, log: cmp.Or(cfg.Log, zap.NewNop()).Named("presence"),
		burst: min(max(cmp.Or(cfg.PeerQueue, 4*maxShared)/4, 1), maxShared),
		ready: make(chan struct{}), wake: make(chan struct{}, 1), uncounted: newUncountedMetric(),
		rooms: map[string]map[string]int{}, seats: map[seat]*stay{}, stays: map[pair]*stay{}, perUser: map[string]int{},
		parts: map[string]map[pair]struct{}{}, peers: map[string]bool{}, gone: map[string]time.Time{}, orphans: map[pair]time.Time{},
		audiences: map[string]*audience{}, due: map[*audience]struct{}{},
	}
	for _, name := range cfg.Channels {
		p.channels = append(p.channels, bayeux.CleanChannel(name))
	}
	if p.cloud != nil {
		if err := p.registerWithCloud(); err != nil {
			return nil, fmt.Errorf("presence: %w", err)
		}
	}
	update := func(session *comet.Session, channel string, _ *comet.Message) { p.updateSubscription(session, channel) }
	cfg.Server.Derive(p.watchedChannel)
	cfg.Server.AddSubscriptionListener(comet.SubscriptionListener{Subscribed: update, Unsubscribed: update})
	cfg.Users.OnAssociate(p.reassignSession)
	return p, nil
}

// Run tells the other comets and the watchers who joins and leaves, until ctx ends. It returns nil, and can be called
// only once.
func (p *Presence) Run(ctx context.Context) error {
	if p.cloud != nil {
		defer p.shared.Close()
		p.shared.Listen(p.onChange)
	}
	var teller sync.WaitGroup
	teller.Go(func() {
		if p.cloud != nil {
			p.catchUp(ctx)
		}
		close(p.ready)
		p.notifyWatchers(ctx)
	})
	for tick := time.Tick(sharePeriod); receive(ctx, tick); {
		p.mu.Lock()
		p.expireAbsentUsers(time.Now())
		p.expireOrphans(time.Now())
		p.mu.Unlock()
		p.shareChanges()
	}
	teller.Wait()
	return nil
}

// Users returns the sorted names of all users who are present on a channel, in the whole cloud. At a comet that has just
// started, it waits for the others, at most 5 s. The error is that of ctx, or wraps [ErrChannel]. A nil Presence has no
// channels.
func (p *Presence) Users(ctx context.Context, channel string) ([]string, error) {
	name := bayeux.CleanChannel(channel)
	if p == nil || !bayeux.ValidChannel(channel) || !p.hasPresence(name) {
		return nil, fmt.Errorf("presence: %q: %w", channel, ErrChannel)
	}
	if !receive(ctx, p.ready) {
		return nil, ctx.Err()
	}
	room := roomOf(name)
	p.mu.Lock()
	users := p.usersIn(room)
	p.mu.Unlock()
	slices.Sort(users)
	return users, nil
}

// hasPresence reports whether a channel has presence.
func (p *Presence) hasPresence(channel string) bool {
	return p.matchesChannels(channel) && !bayeux.IsWild(channel)
}

func (p *Presence) matchesChannels(name string) bool {
	return slices.ContainsFunc(p.channels, func(pattern string) bool { return bayeux.Covers(pattern, name) }) && mayHavePresence(name)
}

// watchedChannel returns what a subscription to channel asks for, or nothing. The server refuses it if that is a pattern.
func (p *Presence) watchedChannel(channel string) string {
	if !strings.HasPrefix(channel, Prefix+"/") || !p.matchesChannels(channel[len(Prefix):]) {
		return ""
	}
	return channel[len(Prefix):]
}

var (
	descUsers = prometheus.NewDesc("halley_presence_users",
		"Users who are present, once for each channel: at this comet (local), and in the whole cluster (cloud).", []string{"where"}, nil)
	descWatchers = prometheus.NewDesc("halley_presence_watchers", "Subscriptions at this comet that ask who is present.", nil, nil)
)

func newUncountedMetric() prometheus.Counter {
	return prometheus.NewCounter(prometheus.CounterOpts{
		Name: "halley_presence_uncounted_total", Help: "Subscriptions that did not make their user present, because of a limit.",
	})
}

// Collector returns a collector for the metrics.
func (p *Presence) Collector() prometheus.Collector { return prometheus.CollectorFunc(p.collect) }

func (p *Presence) collect(ch chan<- prometheus.Metric) {
	p.mu.Lock()
	local, cloud, watchers := len(p.stays), p.pairs, p.watchers
	p.mu.Unlock()
	ch <- prometheus.MustNewConstMetric(descUsers, prometheus.GaugeValue, float64(local), "local")
	ch <- prometheus.MustNewConstMetric(descUsers, prometheus.GaugeValue, float64(cloud), "cloud")
	ch <- prometheus.MustNewConstMetric(descWatchers, prometheus.GaugeValue, float64(watchers))
	ch <- p.uncounted
}
