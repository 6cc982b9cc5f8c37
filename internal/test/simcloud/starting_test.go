package simcloud_test

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/comet/node"
	"github.com/halleycomet/halley/internal/test/simcloud"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/movewire"
	"github.com/halleycomet/halley/internal/web/sticky"
)

const (
	startToken = "0123456789012345678901234567890123456789"
	// lastChannel comes at the end of a join.
	lastChannel    = "/zoe"
	startPublish   = `{"channel":"/zoe","data":1}`
	startHandshake = `[{"channel":"/meta/handshake","version":"1.0","supportedConnectionTypes":["long-polling"]}]`
	// joinLatency makes the join of a comet withLongJoin take about five seconds.
	joinLatency = 25 * time.Millisecond
)

func withStartToken(cfg *simcloud.CometConfig) {
	cfg.Node = func(whole *node.Config) { whole.APIToken = startToken }
}

func withLongJoin(cfg *simcloud.CometConfig) {
	for i := range 8000 {
		cfg.Links.Channels = append(cfg.Links.Channels, fmt.Sprintf("/users/%0200d", i))
	}
}

// postTo returns the status and the body of the response.
func postTo(c *simcloud.Cloud, p *simcloud.Process, path, body string) string {
	c.Helper()
	request, _ := http.NewRequest(http.MethodPost, "http://"+p.Addr(simcloud.BayeuxPort)+path, strings.NewReader(body))
	request.Header.Set("Content-Type", "application/json")
	if path != "/cometd" {
		request.Header.Set("Authorization", "Bearer "+startToken)
	}
	transport := &http.Transport{DialContext: c.Network.Host("backend").DialContext, DisableKeepAlives: true}
	response, err := transport.RoundTrip(request)
	if err != nil {
		c.Fatal(err)
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	return fmt.Sprint(response.StatusCode, " ", string(text))
}

func TestStartingCometDeclinesUntilItsPeerHasSubscribed(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		old := c.AddComets(1, withLongJoin, withStartToken)[0]
		b := c.AddBalancer()
		zoe := c.AddClients(1, lastChannel)[0]
		c.Network.SetLatency(joinLatency)
		k := c.StartComet(withStartToken)
		time.Sleep(2 * time.Second)
		for _, r := range []struct {
			to               *simcloud.Process
			path, body, want string
		}{
			{&k.Process, "/cometd", "[]", "503 starting"},
			{&k.Process, "/cometd", startHandshake, `"successful":false`},
			{&k.Process, "/halley/v1/publish", startPublish, `503 {"error":"elsewhere"`},
			{&b.Process, "/cometd", startHandshake, `"successful":true`},
			{&b.Process, "/halley/v1/publish", startPublish, "200 "},
		} {
			if got := postTo(c, r.to, r.path, r.body); !strings.Contains(got, r.want) {
				c.Errorf("%s responds to %s with %s, want %s", r.to.Name(), r.body, got, r.want)
			}
		}
		for _, status := range b.Comets() {
			if status.Name == k.Name() && fmt.Sprint(status.State) != "unknown" {
				c.Errorf("the balancer takes the starting comet for %v, want unknown", status.State)
			}
		}
		isGossiped := slices.ContainsFunc(old.Members.View().Nodes, func(n cluster.Node) bool { return n.Standing == cluster.Starting })
		if err := k.Node().Ready(); err == nil || !isGossiped {
			c.Errorf("readiness is %v and the gossip tells of a start: %v; want an error and true", err, isGossiped)
		}
		added := 0
		took := c.Until("the comet takes a publish", func() bool {
			added++
			old.Links.Interest(fmt.Sprint("/added/", added), true)
			return strings.HasPrefix(postTo(c, &k.Process, "/halley/v1/publish", startPublish), "200 ")
		})
		time.Sleep(time.Second)
		if got := len(zoe.Messages(lastChannel)); got != 2 || took > 10*time.Second {
			c.Errorf("%d messages arrived after %v, want both confirmed ones within 10s", got, took)
		}
	})
}

func TestStartingCometDeclinesOrdersAtOnce(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		old := c.AddComets(1)[0]
		old.Freeze()
		k := c.StartComet()
		time.Sleep(100 * time.Millisecond)
		transport := &http.Transport{DialContext: c.Network.Host("orders").DialContext, DisableKeepAlives: true}
		for _, verb := range []movewire.Verb{movewire.Claim, movewire.Find} {
			order := movewire.Request{Key: k.Members.View().Nodes[0].MoveKey, Verb: verb, ClientID: sticky.NewClientID(old.Server.Tag())}
			request, _ := http.NewRequest(http.MethodPost, k.URL(), nil)
			request.Header.Set(movewire.Header, order.String())
			response, err := transport.RoundTrip(request)
			if err != nil {
				c.Fatal(err)
			}
			result, _ := io.ReadAll(response.Body)
			response.Body.Close()
			if why := k.Links.Starting(0); string(result) != "{}" || why == nil {
				c.Errorf("%s: got %s in the state %v, want {} while starting", verb, result, why)
			}
		}
	})
}

func TestStartingCometsDoNotWaitForEachOthersReadiness(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		c.Network.SetLatency(joinLatency)
		for range 3 {
			c.StartComet(withLongJoin)
		}
		took := c.Until("all are ready", func() bool {
			return !slices.ContainsFunc(c.Comets, func(k *simcloud.Comet) bool { return k.Node().Ready() != nil })
		})
		if took < 4*time.Second || took > 10*time.Second {
			c.Errorf("ready after %v, want about the five seconds of one join", took)
		}
		c.Settle()
	})
}

func TestStartingCometServesItsFirstRequest(t *testing.T) {
	t.Parallel()
	const limit = 100 * time.Millisecond
	for name, befalls := range map[string]func(*simcloud.Comet){
		"healthy peer": func(*simcloud.Comet) {},
		"dead peer":    (*simcloud.Comet).Kill,
	} {
		t.Run(name, func(t *testing.T) {
			simcloud.Test(t, func(c *simcloud.Cloud) {
				c.Network.SetLatency(time.Millisecond)
				befalls(c.AddComets(2)[1])
				began := time.Now()
				got := postTo(c, &c.StartComet(withStartToken).Process, "/halley/v1/publish", startPublish)
				if took := time.Since(began); !strings.HasPrefix(got, "200 ") || took > limit {
					c.Errorf("got %s after %v, want 200 within %v", got, took, limit)
				}
			})
		})
	}
	// Only the gossip can tell a frozen peer from one whose link is held up, and the order of its probes is random.
	t.Run("frozen peer", func(t *testing.T) {
		simcloud.Test(t, func(c *simcloud.Cloud) {
			c.Network.SetLatency(time.Millisecond)
			frozen := c.AddComets(2)[1]
			frozen.Freeze()
			began := time.Now()
			k := c.StartComet(withStartToken)
			var got string
			var took time.Duration
			var request sync.WaitGroup
			defer request.Wait()
			request.Go(func() {
				got = postTo(c, &k.Process, "/halley/v1/publish", startPublish)
				took = time.Since(began)
			})
			noticed := c.Until("the gossip has given up on the frozen peer", func() bool { return k.Sees(frozen) == cluster.Failed })
			request.Wait()
			if due := max(time.Second, noticed) + limit; !strings.HasPrefix(got, "200 ") || took > due {
				c.Errorf("got %s after %v, want 200 within %v", got, took, due)
			}
		})
	})
}

func TestStartingCometGetsTheSessionsOfOneThatStops(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		old := c.AddComets(1, withLongJoin)[0]
		c.AddBalancer()
		clients := c.AddClients(6, lastChannel)
		c.Network.SetLatency(joinLatency)
		k := c.StartComet()
		time.Sleep(time.Second)
		old.Stop()
		c.Settle()
		if got := k.Arrivals(); got != len(clients) {
			c.Errorf("%d sessions have continued, want %d", got, len(clients))
		}
	})
}
