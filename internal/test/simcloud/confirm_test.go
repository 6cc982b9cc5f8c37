package simcloud_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/balancer"
	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/internal/net/testhook"
	"github.com/halleycomet/halley/internal/test/simcloud"
)

// pollingPage polls as CometD's JavaScript client does without acknowledgements. Its session is subscribed to /news.
type pollingPage struct {
	web      *http.Client
	url      string
	clientID string
	lastID   int
}

const withoutHold = `,"advice":{"timeout":0}`

func openPollingPage(c *simcloud.Cloud, name, url string) *pollingPage {
	c.Helper()
	jar, _ := cookiejar.New(nil)
	transport := &http.Transport{DialContext: c.Network.Host(name).DialContext, DisableKeepAlives: true}
	p := &pollingPage{web: &http.Client{Jar: jar, Transport: transport}, url: url}
	reply := p.send(c.Context(), bayeux.MetaHandshake, `,"advice":{"timeout":60000,"interval":0}`)
	p.clientID = bayeux.RawJSON(strings.Trim(reply, "[]")).Field("clientId").Text()
	if p.clientID == "" {
		c.Fatalf("got the handshake reply %s, want a clientId", reply)
	}
	p.send(c.Context(), bayeux.MetaConnect, withoutHold)
	p.send(c.Context(), bayeux.MetaSubscribe, `,"subscription":"/news"`)
	return p
}

// send posts a message with the next id, and returns the response or the text of the error.
func (p *pollingPage) send(ctx context.Context, channel, fields string) string {
	p.lastID++
	if p.clientID != "" {
		fields += fmt.Sprintf(`,"clientId":%q,"connectionType":"long-polling"`, p.clientID)
	}
	body := fmt.Sprintf(`[{"id":"%d","channel":%q%s}]`, p.lastID, channel, fields)
	request, _ := http.NewRequestWithContext(ctx, http.MethodPost, p.url, strings.NewReader(body))
	request.Header.Set("Content-Type", "application/json")
	response, err := p.web.Do(request)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	return string(text)
}

func TestOnlyABalancersRecentGoodbyeExcusesARefusedConnect(t *testing.T) {
	t.Parallel()
	const goesOn, ends = `"successful":true`, "402::session_unknown"
	stopBalancer := func(c *simcloud.Cloud) { c.Balancers[0].Stop() }
	stopComet := func(c *simcloud.Cloud) { c.Comets[1].Stop() }
	for name, tc := range map[string]struct {
		longBefore, meanwhile func(*simcloud.Cloud)
		want                  string
	}{
		"a balancer stops":            {nil, stopBalancer, goesOn},
		"a balancer is killed":        {nil, func(c *simcloud.Cloud) { c.Balancers[0].Kill() }, ends},
		"a comet stops":               {nil, stopComet, ends},
		"a balancer has stopped once": {stopBalancer, stopComet, ends},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simcloud.Test(t, func(c *simcloud.Cloud) {
				own := c.AddComets(2, func(cfg *simcloud.CometConfig) { cfg.Server.MaxInterval = time.Minute })[0]
				c.AddBalancer()
				if tc.longBefore != nil {
					tc.longBefore(c)
					time.Sleep(5 * time.Second)
				}
				page := openPollingPage(c, "page", own.URL())
				page.send(c.Context(), "/news", `,"data":1`)
				if got := page.send(c.Context(), bayeux.MetaConnect, ""); !strings.Contains(got, `"data":1`) {
					c.Fatalf("got %s, want the message", got)
				}
				tc.meanwhile(c)
				page.lastID++                // The connect that would have confirmed the message is refused.
				time.Sleep(14 * time.Second) // The gossip has noticed a death by then.
				if got := page.send(c.Context(), bayeux.MetaConnect, withoutHold); !strings.Contains(got, tc.want) {
					c.Errorf("got %s, want %s", got, tc.want)
				}
			})
		})
	}
}

// startBalancerWithoutGossip starts a balancer that knows the comets only by their URLs, and returns its own URL too.
func startBalancerWithoutGossip(ctx context.Context, c *simcloud.Cloud, running *sync.WaitGroup) (*balancer.Balancer, string) {
	cfg, host := balancer.DefaultConfig(), c.Network.Host("lone-balancer")
	for _, k := range c.Comets {
		cfg.Comets = append(cfg.Comets, "http://"+k.Addr(simcloud.BayeuxPort))
	}
	b, err := balancer.New(cfg, nil)
	if err != nil {
		c.Fatal(err)
	}
	ln, err := host.Listen(host.Addr(simcloud.BayeuxPort))
	if err != nil {
		c.Fatal(err)
	}
	ctx = testhook.WithHost(ctx, host)
	running.Go(func() { b.Run(ctx) })
	running.Go(func() { b.Serve(ctx, ln) })
	c.Until("the balancer is ready", b.Ready)
	return b, "http://" + host.Addr(simcloud.BayeuxPort) + "/cometd"
}

// A balancer that dismisses a poller sets its timeout to 0, as the client itself would after a failed poll.
func TestDismissedPollerIsNotTakenForOneThatHasFailed(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ hasGossip, rebalances bool }{{true, true}, {true, false}, {false, true}, {false, false}} {
		t.Run(fmt.Sprintf("%+v", tc), func(t *testing.T) {
			t.Parallel()
			simcloud.Test(t, func(c *simcloud.Cloud) {
				var running sync.WaitGroup
				defer running.Wait()
				ctx, cancel := context.WithCancel(c.Context())
				defer cancel()
				comets := c.AddComets(2, simcloud.WithoutMoves)
				comets[1].Stop()
				var b *balancer.Balancer
				var url string
				if tc.hasGossip {
					member := c.AddBalancer()
					b, url = member.Balancer, member.URL()
				} else {
					b, url = startBalancerWithoutGossip(ctx, c, &running)
				}
				publisher := comets[0].AddClient(client.WebSocket, nil)
				var pages []*pollingPage
				for i := range 4 {
					pages = append(pages, openPollingPage(c, fmt.Sprint("page-", i), url))
				}
				lastReplies := make(chan string, len(pages))
				for _, page := range pages {
					running.Go(func() {
						for ctx.Err() == nil {
							if reply := page.send(ctx, bayeux.MetaConnect, ""); strings.Contains(reply, `"reconnect":"handshake"`) {
								lastReplies <- reply
								return
							}
						}
					})
				}
				comets[1].Start()
				c.Settle()
				defer publisher.Stream("/news", 200*time.Millisecond).Stop()
				names := map[bool]string{}
				c.Until("both comets are healthy", func() bool {
					clear(names)
					for _, status := range b.Comets() {
						if status.State == "healthy" {
							names[strings.Contains(status.URL, comets[0].Addr(simcloud.BayeuxPort))] = status.Name
						}
					}
					return len(names) == 2
				})
				time.Sleep(time.Second) // From now on, the response to each poll has a message.
				begin, want := func() error { return b.Drain(names[true], false) }, len(pages)
				if tc.rebalances {
					begin, want = b.Rebalance, len(pages)/2
				}
				if err := begin(); err != nil {
					c.Fatal(err)
				}
				c.Until("the pages are told to handshake", func() bool { return len(lastReplies) >= want })
				if cuts := c.Logs.FilterField(zap.String("reason", "in_transit")); cuts.Len() != 0 {
					c.Errorf("got %d sessions that ended as in_transit, want none; a last reply was %s", cuts.Len(), <-lastReplies)
				}
			})
		})
	}
}
