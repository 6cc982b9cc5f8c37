package cloud

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

// This file says when a program is ready. It asks only admin listeners, so it leaves no session behind.

// Ready waits until a comet of [Cloud.StartingComet] takes clients, reaches its store if it has one, and is linked in both
// directions with each other comet of the cloud that is ready.
func (m *Comet) Ready() {
	m.cloud.tb.Helper()
	proc.Until(m.cloud.tb, proc.Patience, m.Name+" is ready", func() error {
		if _, err := m.cloud.Get(m.Admin, "/readyz"); err != nil {
			return err
		}
		if m.hasStore {
			if err := m.counts(1, "halley_comet_store_up"); err != nil {
				return err
			}
		}
		if m.Gossip == "" {
			return nil
		}
		others := len(m.cloud.readyMembers()) - 1
		return errors.Join(m.counts(others, "halley_oort_links", `state="joined"`), m.counts(others, "halley_oort_peers"))
	})
}

// counts returns an error unless a metric has at least a value.
func (m *Comet) counts(least int, name string, labels ...string) error {
	got, err := m.cloud.read(m.Admin, name, labels)
	if err == nil && int(got) < least {
		err = fmt.Errorf("%s%v is %v, want at least %d", name, labels, got, least)
	}
	return err
}

// readyMembers returns the comets that gossip and take clients.
func (c *Cloud) readyMembers() []*Comet {
	return slices.DeleteFunc(slices.Clone(c.comets), func(m *Comet) bool {
		if m.Gossip == "" || m.Ended() {
			return true
		}
		_, err := m.cloud.Get(m.Admin, "/readyz")
		return err != nil
	})
}

// serverStatus is what a balancer says of a server.
type serverStatus struct{ Name, State string }

// isUp reports whether the server passes its health checks. It may be drained or full all the same.
func (s serverStatus) isUp() bool {
	return slices.Contains([]string{"healthy", "draining", "full"}, s.State)
}

// awaitServers waits until the balancer's list of servers satisfies a condition.
func (b *Balancer) awaitServers(what string, holds func([]serverStatus) bool) {
	b.cloud.tb.Helper()
	proc.Until(b.cloud.tb, proc.Patience, b.Name+" "+what, func() error {
		text, err := b.cloud.Get(b.Admin, "/comets")
		if err != nil {
			return err
		}
		var servers []serverStatus
		if err := json.Unmarshal(text, &servers); err != nil {
			return err
		}
		if !holds(servers) {
			return fmt.Errorf("its servers are %+v", servers)
		}
		return nil
	})
}

// awaitMembers waits until the balancer uses each comet of the cloud that is ready.
func (b *Balancer) awaitMembers() {
	b.cloud.tb.Helper()
	b.awaitServers("uses all comets", func(servers []serverStatus) bool {
		isUnused := func(m *Comet) bool {
			return !slices.ContainsFunc(servers, func(s serverStatus) bool { return s.Name == m.Name && s.isUp() })
		}
		return !slices.ContainsFunc(b.cloud.readyMembers(), isUnused)
	})
}

// awaitListed waits until the balancer has servers, and uses them all.
func (b *Balancer) awaitListed() {
	b.cloud.tb.Helper()
	b.awaitServers("uses all its servers", func(servers []serverStatus) bool {
		return len(servers) > 0 && !slices.ContainsFunc(servers, func(s serverStatus) bool { return !s.isUp() })
	})
}

// Takes waits until the balancer sends new sessions to a server, by its name.
func (b *Balancer) Takes(name string) {
	b.cloud.tb.Helper()
	b.awaitServers("sends sessions to "+name, func(servers []serverStatus) bool {
		return slices.Contains(servers, serverStatus{Name: name, State: "healthy"})
	})
}

// Drops waits until the balancer knows that a server is down or gone, by its name.
func (b *Balancer) Drops(name string) {
	b.cloud.tb.Helper()
	b.awaitServers("has given up "+name, func(servers []serverStatus) bool {
		return !slices.ContainsFunc(servers, func(s serverStatus) bool { return s.Name == name && s.isUp() })
	})
}

// Get returns the body of a successful response of an admin listener.
func (c *Cloud) Get(admin, path string) ([]byte, error) {
	request, err := http.NewRequest(http.MethodGet, "http://"+admin+path, nil)
	if err != nil {
		return nil, err
	}
	if c.AdminToken != "" {
		request.Header.Set("Authorization", "Bearer "+c.AdminToken)
	}
	res, err := scraper.Do(request)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err == nil && res.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: status %d: %s", path, res.StatusCode, strings.TrimSpace(string(body)))
	}
	return body, err
}
