package oort

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
)

// fakeComet records what the cloud asks of its comet.
type fakeComet struct {
	mu        sync.Mutex
	delivered []string // channel and data
	dropped   []string
}

func (f *fakeComet) Deliver(m *bayeux.Message) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.delivered = append(f.delivered, m.Channel+" "+string(m.Data))
}

func (f *fakeComet) DropSession(id string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.dropped = append(f.dropped, id)
}

// newTestCloud is a cloud of A that does not run: its tables can be looked at.
func newTestCloud(t *testing.T, change func(*Config)) (*Cloud, *fakeComet) {
	t.Helper()
	cfg := testConfig()
	if change != nil {
		change(&cfg)
	}
	f := &fakeComet{}
	c, err := New(cfg, nil, f)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.mustBeConsistent(t) })
	return c, f
}

func (c *Cloud) mustBeConsistent(t testing.TB) {
	t.Helper()
	if err := c.consistencyCheck(); err != nil {
		t.Errorf("inconsistent: %v", err)
	}
}

// MustBeConsistent exports the check to package oort_test.
func MustBeConsistent(t testing.TB, c *Cloud) {
	t.Helper()
	c.mustBeConsistent(t)
}

// extOf is the handshake of another comet to A.
func extOf(url, id string) handshakeExt {
	return handshakeExt{URL: url, ID: id, Secret: encodeSecret("s"), CometURL: urlA}
}

func (c *Cloud) handshakeFrom(t *testing.T, session string, ext handshakeExt) {
	t.Helper()
	reply, ok := c.PeerHandshake(session, mustJSON(ext))
	if !ok {
		t.Fatalf("handshake of %s refused", ext.URL)
	}
	if reply != c.self.replyExt() {
		t.Fatalf("reply ext is %s", reply)
	}
}

func (c *Cloud) linkURLs() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var urls []string
	for u := range c.links {
		urls = append(urls, u)
	}
	slices.Sort(urls)
	return urls
}

// joinedLink makes a link to url as it is after a join with the incarnation id.
func (c *Cloud) joinedLink(url, id string) *link {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := c.ensureLink(url, "", time.Now())
	c.applyLinkEvent(l, evAccepted)
	l.peerID, l.peerURL = id, url
	c.applyLinkEvent(l, evPeer)
	c.applyLinkEvent(l, evJoined)
	return l
}

func (c *Cloud) stateOf(url string) State {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l := c.links[url]; l != nil {
		return l.state
	}
	return Closed
}

func equal[T comparable](t *testing.T, what string, got, want []T) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s: %v, want %v", what, got, want)
	}
}
