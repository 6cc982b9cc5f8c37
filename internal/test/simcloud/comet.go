package simcloud

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/cluster/oort"
	"github.com/halleycomet/halley/cluster/oort/seti"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/node"
	"github.com/halleycomet/halley/internal/test/memstore"
)

// Comet is a comet with its gossip and its links. It keeps its name and address when it is started again.
type Comet struct {
	Process
	// Server, Links and Store are those of the latest start. Faults of the network do not affect Store.
	Server *comet.Server
	Links  *oort.Cloud
	Store  *memstore.Conn

	options []func(*CometConfig)
	node    *node.Node
}

// CometConfig configures the parts of a comet.
type CometConfig struct {
	Server comet.Config
	Gossip cluster.Config
	Links  oort.Config
	// DrainTimeout is that of node.Config.
	DrainTimeout time.Duration
	// PresenceChannels are those of node.Config.
	PresenceChannels []string
	// MoveSessions is that of node.Config. It is set by default, as in the program.
	MoveSessions bool
	// Node, if set, changes the configuration that was made of the other fields.
	Node func(*node.Config)
	// Setup, if set, is called before the server serves: for policies, extensions and listeners.
	Setup func(*comet.Server)
}

// WithoutMoves is an option for comets: their clients handshake after a stop, a drain or a rebalancing.
func WithoutMoves(cfg *CometConfig) { cfg.MoveSessions = false }

// AddComets starts n comets, called comet-1, comet-2 and so on, and lets the cloud settle. The options change the
// default configuration at each start.
func (c *Cloud) AddComets(n int, options ...func(*CometConfig)) []*Comet {
	c.Helper()
	first := len(c.Comets)
	for range n {
		c.StartComet(options...)
	}
	c.Settle()
	return slices.Clone(c.Comets[first:])
}

// StartComet is AddComets for one comet, but does not let the cloud settle.
func (c *Cloud) StartComet(options ...func(*CometConfig)) *Comet {
	c.Helper()
	host := c.Network.Host(fmt.Sprint("comet-", len(c.Comets)+1))
	k := &Comet{Process: Process{Host: host, cloud: c}, options: options}
	c.Comets = append(c.Comets, k)
	k.Start()
	return k
}

// Start starts a comet that was stopped or killed, as a new incarnation.
func (k *Comet) Start() {
	k.cloud.Helper()
	gossip, ln := k.prepare(cluster.RoleComet)
	cfg := CometConfig{Server: comet.DefaultConfig(), Gossip: gossip, Links: oort.DefaultConfig(), MoveSessions: true}
	cfg.Server.Tag, cfg.Links.Secret, cfg.Links.Dial = k.run.tag, "simulated", k.DialContext
	k.Store = k.cloud.Store.Conn()
	cfg.Server.Store, k.run.store = k.Store, k.Store
	for _, option := range k.options {
		option(&cfg)
	}
	whole := node.Config{
		Listener: ln, URL: k.URL(), Name: k.Name(), Gossip: cfg.Gossip.Bind, Log: k.run.log,
		Server: &cfg.Server, Cluster: &cfg.Gossip, Links: &cfg.Links, DrainTimeout: cfg.DrainTimeout,
		PresenceChannels: cfg.PresenceChannels, MoveSessions: cfg.MoveSessions,
	}
	if cfg.Node != nil {
		cfg.Node(&whole)
	}
	n, err := node.New(whole)
	k.cloud.must(err)
	k.Members, k.Server, k.Links = n.Cluster(), n.Server(), n.Cloud()
	k.node = n
	if cfg.Setup != nil {
		cfg.Setup(k.Server)
	}
	k.launch(n.Run, k.Server, k.Links)
}

// Seti returns that of the latest start.
func (k *Comet) Seti() *seti.Seti { return k.node.Seti() }

// Node returns that of the latest start.
func (k *Comet) Node() *node.Node { return k.node }

// Clients returns the clients for which [Client.Comet] is k.
func (k *Comet) Clients() []*Client {
	return slices.DeleteFunc(slices.Clone(k.cloud.Clients), func(client *Client) bool { return client.Comet() != k })
}

// Arrivals returns how many sessions have moved to the latest start of k.
func (k *Comet) Arrivals() int {
	registry := prometheus.NewRegistry()
	registry.MustRegister(k.node.Collectors()...)
	families, err := registry.Gather()
	k.cloud.must(err)
	for _, family := range families {
		for _, m := range family.GetMetric() {
			if family.GetName() == "halley_comet_moves_total" && m.GetLabel()[0].GetValue() == "in" && m.GetLabel()[1].GetValue() == "continued" {
				return int(m.GetCounter().GetValue())
			}
		}
	}
	return 0
}

func (k *Comet) created(clientID string) bool { return strings.HasPrefix(clientID, string(k.run.tag)) }

// LinkedTo reports whether the link from k to the latest start of other is up.
func (k *Comet) LinkedTo(other *Comet) bool {
	return slices.ContainsFunc(k.Links.Peers(), func(p oort.Peer) bool {
		return p.ID == other.Links.ID() && p.State == oort.Joined && p.Member
	})
}

// Sees returns the state of the latest start of other in the gossip of p, or 0 if it is unknown there.
func (p *Process) Sees(other *Comet) cluster.State {
	for _, n := range p.Members.View().Nodes {
		if n.Tag == string(other.run.tag) {
			return n.State
		}
	}
	return 0
}

func (k *Comet) unsettled() string {
	for _, other := range k.cloud.Comets {
		if k.Running() && other.Running() && other != k && (!k.LinkedTo(other) || k.Sees(other) != cluster.Up) {
			return fmt.Sprintf("%s sees %s and is linked to it", k.Name(), other.Name())
		}
	}
	return ""
}
