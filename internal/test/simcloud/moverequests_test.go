package simcloud_test

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/test/simcloud"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/movewire"
)

// bareClient sends single requests without cookies, to whichever process a test chooses.
type bareClient struct {
	*simcloud.Cloud
	http    *http.Client
	isJSONP bool
	header  http.Header
	id      string
}

func newBareClient(c *simcloud.Cloud) *bareClient {
	transport := &http.Transport{DialContext: c.Network.Host("bare").DialContext, DisableKeepAlives: true}
	return &bareClient{Cloud: c, http: &http.Client{Transport: transport}, header: http.Header{"Content-Type": {"application/json"}}}
}

// send sends a message with these fields, and the clientId if there is one.
func (k *bareClient) send(to *simcloud.Process, fields string) []bayeux.Message {
	k.Helper()
	if k.id != "" {
		fields += fmt.Sprintf(`,"clientId":%q`, k.id)
	}
	body := "[{" + fields + "}]"
	request, _ := http.NewRequestWithContext(k.Context(), http.MethodPost, to.URL(), strings.NewReader(body))
	if k.isJSONP {
		request, _ = http.NewRequestWithContext(k.Context(), http.MethodGet, to.URL()+"?jsonp=f&message="+url.QueryEscape(body), nil)
	}
	request.Header = http.Header{"Referer": {to.URL()}} // JSONP needs it.
	maps.Copy(request.Header, k.header)
	response, err := k.http.Do(request)
	if err != nil {
		k.Error(err)
		return nil
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	list := string(text[max(0, strings.Index(string(text), "[")) : strings.LastIndex(string(text), "]")+1])
	messages, err := bayeux.Parse([]byte(list))
	if err != nil {
		k.Errorf("status %d, %q: %v", response.StatusCode, text, err)
	}
	return messages
}

func (k *bareClient) connectionType() string {
	if k.isJSONP {
		return "callback-polling"
	}
	return "long-polling"
}

func (k *bareClient) begin(at *simcloud.Process) {
	k.id = k.send(at, `"channel":"/meta/handshake","version":"1.0","supportedConnectionTypes":["`+k.connectionType()+`"]`)[0].ClientID
	k.send(at, `"channel":"/meta/subscribe","subscription":"`+plainChannel+`"`)
	k.poll(at)
}

// poll returns the data that has come, and the error of the connect.
func (k *bareClient) poll(at *simcloud.Process) (data []string, failure string) {
	for _, m := range k.send(at, `"channel":"/meta/connect","connectionType":"`+k.connectionType()+`","advice":{"timeout":0}`) {
		if m.Channel == bayeux.MetaConnect {
			failure = m.Error
		} else {
			data = append(data, m.Data.Text())
		}
	}
	return data, failure
}

func (k *bareClient) comet() *simcloud.Comet {
	for _, comet := range k.Comets {
		if comet.Running() && comet.Server.Session(k.id) != nil {
			return comet
		}
	}
	k.Fatal("no comet has the session")
	return nil
}

// Balancers share nothing, so each has to find a moved session by itself, also after its own restart.
func TestClientWithoutCookiesAlternatesBetweenBalancers(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	for name, isJSONP := range map[string]bool{"POST": false, "JSONP": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simcloud.Test(t, func(c *simcloud.Cloud) {
				s := newMoveScene(c, 3)
				c.AddBalancer()
				k := newBareClient(c)
				k.isJSONP = isJSONP
				k.begin(&c.Balancers[0].Process)
				var heard []string
				pollFor := func(d time.Duration) {
					for i, end := 0, time.Now().Add(d); time.Now().Before(end); i++ {
						data, failure := k.poll(&c.Balancers[i%2].Process)
						if failure != "" {
							c.Fatalf("a connect fails: %s", failure)
						}
						heard = append(heard, data...)
						time.Sleep(100 * time.Millisecond)
					}
				}
				source := c.AddComets(1, append(s.options, func(cfg *simcloud.CometConfig) { cfg.Server.MaxSessions = 1 })...)[0]
				source.AddClient("websocket", nil) // now it is full, and takes no session
				c.Settle()
				s.pause.Store(int64(feedPause))
				s.startFeed(source, plainChannel)
				for range 2 {
					var stopping sync.WaitGroup
					stopping.Go(k.comet().Stop)
					pollFor(5 * time.Second)
					stopping.Wait()
					c.Balancers[1].Kill()
					c.Balancers[1].Start()
					c.Settle()
					pollFor(time.Second)
				}
				s.stopFeeds(source)
				pollFor(time.Second)
				for i, got := range heard {
					if want := fmt.Sprint(s.feeds[0].name, " ", i+1); got != want {
						c.Fatalf("got %q, want %q", got, want)
					}
				}
				if len(heard) != s.feeds[0].last {
					c.Errorf("got %d of %d messages", len(heard), s.feeds[0].last)
				}
			})
		})
	}
}

func TestClientsCannotCauseARelease(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		newMoveScene(c, 2)
		k := newBareClient(c)
		balancer := &c.Balancers[0].Process
		k.begin(balancer)
		home := k.comet()
		var key string
		for _, n := range home.Members.View().Nodes {
			if n.Name == home.Name() {
				key = n.MoveKey
			}
		}
		for _, attempt := range []struct {
			at  *simcloud.Process
			key string
		}{{balancer, key}, {&home.Process, ""}, {&home.Process, strings.ToLower(key)}} {
			k.header.Set(movewire.Header, movewire.Request{Key: attempt.key, Verb: movewire.Release, ClientID: k.id}.String())
			k.poll(attempt.at)
			k.header.Del(movewire.Header)
			if _, failure := k.poll(balancer); failure != "" || k.comet() != home {
				c.Fatalf("with the key %q at %s, the session has gone to %s: %s", attempt.key, attempt.at.Name(), k.comet().Name(), failure)
			}
		}
	})
}

// After a crash, clients are told at once, without a question to the other comets.
func TestSessionOfAKilledCometIsNotLookedFor(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		newMoveScene(c, 3)
		k := newBareClient(c)
		k.begin(&c.Balancers[0].Process)
		victim := k.comet()
		victim.Kill()
		c.Until("the comet is down", func() bool { return !c.Balancers[0].Lives(victim) })
		c.Network.SetLatency(hop)
		began := time.Now()
		if _, failure := k.poll(&c.Balancers[0].Process); failure != string(bayeux.ErrorSessionUnknown) || time.Since(began) > 5*hop {
			c.Errorf("after %v, the connect has the error %q", time.Since(began), failure)
		}
	})
}

func TestClientThatStaysAwayLosesItsSession(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		newMoveScene(c, 2)
		k := newBareClient(c)
		k.begin(&c.Balancers[0].Process)
		began := time.Now()
		k.comet().Stop()
		if took := time.Since(began); took > 9*time.Second {
			c.Errorf("the comet has waited for %v", took)
		}
		if _, failure := k.poll(&c.Balancers[0].Process); failure != string(bayeux.ErrorSessionUnknown) {
			c.Errorf("the connect has the error %q", failure)
		}
	})
}

func TestInventedClientIDsDoNotKeepSessionsFromMoving(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		s := newMoveScene(c, 3)
		clients := s.addClients(6)
		stopped := clients[0].Comet()
		var flood sync.WaitGroup
		for i := range 200 {
			flood.Go(func() {
				k := newBareClient(c)
				k.id = fmt.Sprintf("%s%022d", stopped.Server.Tag(), i)
				for range 5 {
					if _, failure := k.poll(&c.Balancers[0].Process); failure != string(bayeux.ErrorSessionUnknown) {
						c.Errorf("an invented session's connect has the error %q", failure)
					}
				}
			})
		}
		stopped.Stop()
		flood.Wait()
		s.finish(clients...)
		s.expectContinued(clients...)
	})
}
