//go:build e2e

package answers

import (
	"encoding/json"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/testenv"
	"github.com/halleycomet/halley/internal/tlstest"
)

// host is a process with many clients, no two of which share cookies.
type host struct {
	*proc.Process

	mu      sync.Mutex
	clients map[string]*client // guarded by mu
	bad     []string           // guarded by mu: lines that are of no client
}

// openHosts returns those kinds of client that can be run here, and their hosts, installed and warmed up.
func openHosts(t *testing.T, kinds []kind, authority *tlstest.Authority) ([]kind, map[string]*host) {
	t.Helper()
	there := map[string]bool{}
	hosts := map[string]*host{}
	kinds = slices.DeleteFunc(slices.Clone(kinds), func(k kind) bool {
		for _, project := range []string{k.in, k.project} {
			if _, known := there[project]; !known {
				there[project] = installed(t, project)
			}
		}
		return !there[k.in] || !there[k.project]
	})
	if len(kinds) == 0 {
		t.Skip("none of the clients can be run here")
	}
	for _, k := range kinds {
		if hosts[k.in] == nil {
			hosts[k.in] = open(t, k.in, authority.File)
		}
	}
	if hosts[inBrowser] == nil {
		t.Run("warm up", func(t *testing.T) { warmUp(t, kinds, hosts, authority) })
	}
	return kinds, hosts
}

// open starts the process of a directory of testdata/clients, whose clients trust an authority.
func open(t *testing.T, project, authority string) *host {
	t.Helper()
	root, err := proc.Root()
	if err != nil {
		t.Fatal(err)
	}
	clients := filepath.Join(root, "testdata", "clients")
	h := &host{clients: map[string]*client{}}
	s := proc.Spec{Name: project, Dir: clients, OnLine: h.line}
	switch project {
	case inBrowser:
		path, err := testenv.Browser()
		if err != nil {
			t.Fatal(err)
		}
		s.Path, s.Args, s.Env = "node", []string{"browser/tabs.mjs"}, []string{"CHROMIUM=" + path}
	case "java-client":
		s.Path, s.Args = "java", []string{
			"-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-jar", project + "/target/java-client.jar", "--many", "--authority", authority,
		}
	default:
		s.Path, s.Args, s.Env = "node", []string{project + "/client.js", "--many"}, []string{"NODE_EXTRA_CA_CERTS=" + authority}
	}
	h.Process = proc.Start(t, s)
	t.Cleanup(func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		for _, line := range h.bad {
			t.Errorf("%s printed a line that is of no client: %.200q", project, line)
		}
	})
	return h
}

// installed tells whether a project can be run here. Any client that is started has its project made
// ready first, or its test skipped; this one has nobody to talk to.
func installed(t *testing.T, project string) (there bool) {
	t.Helper()
	nobody := httptest.NewServer(nil)
	defer nobody.Close()
	t.Run("needs "+project, func(t *testing.T) {
		if project == inBrowser {
			peer.StartBrowser(t)
		} else {
			peer.Start(t, peer.Options{Project: project, URL: nobody.URL, Transport: peer.LongPolling})
		}
		there = true
	})
	return there
}

// line gives an event to its client.
func (h *host) line(text string) {
	var e struct {
		Tab string `json:"tab"`
		peer.Event
	}
	err := json.Unmarshal([]byte(text), &e)
	h.mu.Lock()
	c := h.clients[e.Tab]
	if err != nil || c == nil {
		h.bad = append(h.bad, text)
	}
	h.mu.Unlock()
	if err == nil && c != nil {
		c.add(e.Event)
	}
}

// enter gives a client its place.
func (h *host) enter(c *client) {
	h.mu.Lock()
	defer h.mu.Unlock()
	c.tab = strconv.Itoa(len(h.clients) + 1)
	h.clients[c.tab] = c
}
