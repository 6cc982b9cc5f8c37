//go:build e2e

package audit

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/cut"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// plainCluster has three comets, whose links go through proxies. Clients connect to the comets directly, so that a
// client's own connection breaks only when its comet dies.
type plainCluster struct {
	*cloud.Cloud
	t      *testing.T
	comets []*plainComet
}

// plainComet is a comet that comes back under its name and address.
type plainComet struct {
	name, addr string
	// front carries the links over which the other comets get this comet's messages.
	front *cut.Proxy
	// publishing is held during each publish at this comet.
	publishing sync.Mutex

	// Only the test's own goroutine uses the remaining fields.
	launch  func() *cloud.Comet
	process *cloud.Comet
	// deaths has the times at which its former processes were killed, and endedEarlier the sum of their counters.
	deaths       []time.Time
	endedEarlier int
}

func newPlainCluster(t *testing.T) *plainCluster {
	c := &plainCluster{Cloud: cloud.New(t), t: t}
	c.APIToken = strings.Repeat("t", 40)
	gossip := []string{testenv.Addr(t), testenv.Addr(t), testenv.Addr(t)}
	for i := range gossip {
		m := &plainComet{name: fmt.Sprint("comet", i+1), addr: testenv.Addr(t)}
		m.front = cut.New(t, m.addr)
		m.launch = func() *cloud.Comet {
			return c.StartingComet(m.name, "--listen", m.addr, "--url", "http://"+m.front.Addr()+cloud.Path,
				"--gossip", gossip[i], "--join", strings.Join(gossip, ","),
				"--max-interval", maxInterval.String()) // A link can then lose its session before its comet leaves service.
		}
		m.start()
		c.comets = append(c.comets, m)
	}
	c.awaitLinks()
	return c
}

// awaitLinks waits until each comet is in service, and is linked with the others in both directions.
func (c *plainCluster) awaitLinks() {
	c.t.Helper()
	others := float64(len(c.comets) - 1)
	proc.Until(c.t, proc.Patience, "all links are whole", func() error {
		for _, m := range c.comets {
			if _, err := c.Get(m.process.Admin, "/readyz"); err != nil {
				return fmt.Errorf("%s: %w", m.name, err)
			}
			links, peers := m.process.Counter("halley_oort_links", `state="joined"`), m.process.Counter("halley_oort_peers")
			if links < others || peers < others {
				return fmt.Errorf("%s has %v links and %v peers, want %v of each", m.name, links, peers, others)
			}
		}
		return nil
	})
}

// countEnded returns how many sessions all comets have ended because they may have missed a message.
func (c *plainCluster) countEnded() (sessions int) {
	for _, m := range c.comets {
		sessions += m.countEnded()
	}
	return sessions
}

func (m *plainComet) countEnded() int {
	return m.endedEarlier + int(m.process.Counter("halley_comet_cuts_total", `reason="missed"`))
}

func (m *plainComet) start() { m.process = m.launch() }

func (m *plainComet) kill() {
	m.endedEarlier = m.countEnded()
	m.process.Kill()
	m.deaths = append(m.deaths, time.Now())
}
