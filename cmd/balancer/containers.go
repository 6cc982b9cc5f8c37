package main

import (
	"cmp"
	"context"
	"net"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/halleycomet/halley/balancer"
)

// containerNames knows the names of containers. A comet in a container is named after the container's
// ID, and Docker's DNS server knows the name that `docker ps` shows.
type containerNames struct {
	mu     sync.Mutex
	labels map[string]label // guarded by mu: by the name of a comet
}

// label is the name of a container, valid for a while. It was looked up by the address of one incarnation.
// The next incarnation may get a new address, and the old address may go to another container.
type label struct {
	text  string
	tag   string
	until time.Time
}

// lookupRetryDelay is how long to wait after a name server has not answered.
const lookupRetryDelay = 10 * time.Second

// maxLabels limits how many names are remembered.
const maxLabels = 1000

// inContainer reports whether the comet's name looks like a container ID.
func inContainer(s *balancer.CometStatus) bool {
	return len(s.Name) == 12 && strings.Trim(s.Name, "0123456789abcdef") == ""
}

// displayName returns the display name of a comet.
func (c *containerNames) displayName(s *balancer.CometStatus) string {
	if !inContainer(s) {
		return s.Called()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	known := c.labels[s.Name]
	if s.State == balancer.Down.String() || (known.tag == s.Tag && time.Now().Before(known.until)) {
		return cmp.Or(known.text, s.Name)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 200*time.Millisecond)
	defer cancel()
	called := label{cmp.Or(known.text, s.Name), s.Tag, time.Now().Add(lookupRetryDelay)}
	if u, err := url.Parse(s.URL); err == nil {
		if names, err := net.DefaultResolver.LookupAddr(ctx, u.Hostname()); err == nil && len(names) > 0 {
			called = label{containerName(names[0]), s.Tag, time.Now().Add(time.Hour)}
		}
	}
	if c.labels == nil || len(c.labels) >= maxLabels {
		c.labels = map[string]label{}
	}
	c.labels[s.Name] = called
	return called.text
}

// containerName removes the project that compose puts before a name: halley-comet-1.halley_cloud,
// which is the container's name and its network, becomes comet-1.
func containerName(host string) string {
	name, rest, _ := strings.Cut(host, ".")
	network, _, _ := strings.Cut(rest, ".")
	project := network[:max(0, strings.LastIndexByte(network, '_'))]
	if short, ok := strings.CutPrefix(name, project); ok && project != "" && len(short) > 1 {
		return short[1:]
	}
	return name
}
