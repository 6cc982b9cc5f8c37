package cloud

import (
	"fmt"
	"slices"
	"strings"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// Comet is a running cmd/comet.
type Comet struct {
	*proc.Process
	cloud    *Cloud
	hasStore bool
	Listen   string
	Admin    string
	Gossip   string
}

// Comet starts a comet under a name, joined to the members so far, and waits until it is [Comet.Ready]. Flags in args
// go before the defaults. If they require rules and name none, the comet gets rules that allow everything.
func (c *Cloud) Comet(name string, args ...string) *Comet {
	c.tb.Helper()
	m := c.StartingComet(name, args...)
	m.Ready()
	return m
}

// StartingComet is [Cloud.Comet], but waits only until the comet listens.
func (c *Cloud) StartingComet(name string, args ...string) *Comet {
	c.tb.Helper()
	args = defaults(args,
		"--name", name,
		"--listen", testenv.Addr(c.tb),
		"--admin", "127.0.0.1:0",
		"--gossip", testenv.Addr(c.tb),
		"--join", strings.Join(c.Seeds, ","),
		"--path", Path,
	)
	if needsRules(args) {
		args = defaults(args, "--rules-file", testenv.OpenRules(c.tb))
	}
	p, ports := c.start("comet", name, append([]string{"serve"}, args...))
	m := &Comet{Process: p, cloud: c, Listen: ports["listen"], Admin: ports["admin"], Gossip: ports["gossip"]}
	m.hasStore = hasFlag(args, "--store") || hasFlag(args, "--store-dir")
	c.comets = append(c.comets, m)
	c.Seeds = append(c.Seeds, m.Gossip)
	return m
}

// needsRules reports whether a comet with these flags starts only with a rules file.
func needsRules(args []string) bool {
	flags := []string{"--oort", "--jwt-secret-file", "--jwt-key-file", "--jwt-jwks-file", "--backend-cookie"}
	return slices.ContainsFunc(flags, func(flag string) bool { return hasFlag(args, flag) })
}

// Comets starts n comets, named comet-1 and so on, with the same flags.
func (c *Cloud) Comets(n int, args ...string) []*Comet {
	c.tb.Helper()
	var all []*Comet
	for i := range n {
		all = append(all, c.Comet(fmt.Sprintf("comet-%d", i+1), args...))
	}
	return all
}

// URL is the comet's own Bayeux URL.
func (m *Comet) URL() string { return "http://" + m.Listen + Path }

// Holds tells whether the comet has a session.
func (m *Comet) Holds(clientID string) bool {
	w := wire.New(m.cloud.tb, m.URL())
	defer w.Close()
	w.ClientID = clientID
	reply, err := w.Publish("/probe", "1")
	return err == nil && reply.Successful
}
