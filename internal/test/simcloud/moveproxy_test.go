package simcloud_test

import (
	"io"
	"log"
	"net/http"
	"net/http/httputil"
	"net/url"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/comet/node"
	"github.com/halleycomet/halley/internal/test/simcloud"
	"github.com/halleycomet/halley/internal/web/endpoint"
)

// proxyScene has a polling client whose comet is reached through a reverse proxy, and a second comet. Like nginx,
// the proxy aborts a request whose connection is half-closed.
type proxyScene struct {
	*moveScene
	old    *simcloud.Comet
	poller *simcloud.Client
	delay  atomic.Int64 // for which the proxy keeps each response back
}

const (
	proxyDrainTime   = 4 * time.Second
	proxyForcedAfter = proxyDrainTime * 3 / 4
)

func newProxyScene(c *simcloud.Cloud, hiddenHeaders ...string) *proxyScene {
	s := &proxyScene{moveScene: &moveScene{Cloud: c, firstSessions: map[*simcloud.Client]string{}}}
	host := c.Network.Host("proxy")
	address := host.Addr(simcloud.BayeuxPort)
	listener, err := host.Listen(address)
	if err != nil {
		c.Fatal(err)
	}
	s.old = c.StartComet(func(cfg *simcloud.CometConfig) {
		cfg.Node = func(whole *node.Config) { whole.URL = "http://" + address + "/cometd" }
	})
	proxy := &httputil.ReverseProxy{
		Transport: &http.Transport{DialContext: host.DialContext},
		ErrorLog:  log.New(io.Discard, "", 0),
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "http", Host: s.old.Addr(simcloud.BayeuxPort)})
		},
		ModifyResponse: func(response *http.Response) error {
			for _, name := range hiddenHeaders {
				response.Header.Del(name)
			}
			time.Sleep(time.Duration(s.delay.Load()))
			return response.Request.Context().Err()
		},
	}
	go http.Serve(listener, proxy) // It ends with the network.

	b := c.AddBalancer(func(cfg *simcloud.BalancerConfig) { cfg.Balancer.DrainTime = proxyDrainTime })
	s.poller = b.AddClient(client.LongPolling, []string{plainChannel})
	s.settleUsers()
	c.AddComets(1)
	s.pause.Store(int64(time.Second))
	return s
}

func (s *proxyScene) expectLosslessDrain() {
	s.Helper()
	s.drain(s.old)
	s.finish(s.poller)
	s.expectContinued(s.poller)
}

// The message is in the proxy at a moment when a drain would half-close the poll of another comet.
func TestDrainKeepsAMessageThatIsInAProxy(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		moment        time.Duration
		hiddenHeaders []string
	}{
		"idle polls end":   {moment: time.Second / 2},
		"moves are forced": {moment: proxyForcedAfter},
		"the proxy hides the port that the comet reports": {moment: time.Second / 2, hiddenHeaders: []string{endpoint.PeerPortHeader}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simcloud.Test(t, func(c *simcloud.Cloud) {
				s := newProxyScene(c, tc.hiddenHeaders...)
				s.beginDrain(s.old)
				time.Sleep(tc.moment - 100*time.Millisecond)
				s.delay.Store(int64(300 * time.Millisecond))
				s.startFeed(s.old, plainChannel)
				time.Sleep(300 * time.Millisecond)
				s.delay.Store(0)
				s.expectLosslessDrain()
			})
		})
	}
}

func TestPollsOutlastAPauseBehindAProxy(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		s := newProxyScene(c)
		s.beginDrain(s.old)
		time.Sleep(proxyForcedAfter - 100*time.Millisecond)
		s.old.Freeze()
		s.startFeed(s.old, plainChannel)
		time.Sleep(longestOutage)
		s.old.Heal()
		s.expectLosslessDrain()
	})
}

// The poll ends by the comet's timeout, long after the drain's time.
func TestIdlePollerMovesFromBehindAProxy(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) { newProxyScene(c).expectLosslessDrain() })
}
