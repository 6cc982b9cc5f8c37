package seti_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/cluster/oort/seti"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/test/simcloud"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const odd = "\"O'Neil\" a/b\\c\r\n\x00<Юля> 李 \u2028\U0001F600"

// login connects a client of the user, or of nobody, to a comet.
func login(c *simcloud.Cloud, k *simcloud.Comet, user string, channels ...string) *simcloud.Client {
	c.Helper()
	cl := k.AddClient([]client.Transport{client.WebSocket, client.LongPolling}[len(c.Clients)%2], channels)
	c.Until("the client is ready", cl.Ready)
	if user != "" {
		must(c, k.Seti().Associate(user, k.Server.Session(cl.ClientID())))
	}
	return cl
}

// received returns the data that a client has got on a channel.
func received(cl *simcloud.Client, channel string) string {
	var all []string
	for _, m := range cl.Messages(channel) {
		all = append(all, string(m.Data))
	}
	return strings.Join(all, " ")
}

func TestMessagesReachTheirUserOnly(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		k := c.AddComets(3)
		var others []*simcloud.Client
		for _, at := range k {
			others = append(others, login(c, at, "eve", "/**"))
		}
		sessions := []*simcloud.Client{login(c, k[0], odd), login(c, k[0], odd, "/private"), login(c, k[1], odd)}
		bob := login(c, k[2], "bob")
		must(c, k[0].Seti().Send("/private", 1, "bob")) // before k[0] has heard of him
		time.Sleep(time.Second)
		if got := k[2].Seti().Comets(odd); !slices.Equal(got, []string{k[0].URL(), k[1].URL()}) {
			c.Errorf("the user is on %v", got)
		}
		must(c, k[2].Seti().Send("/private", bayeux.RawJSON(`{"a":1.0,"é":"\/\n"}`), odd, "nobody", odd))
		must(c, k[2].Seti().Send("/private", 2, odd, "bob"))
		time.Sleep(time.Second)
		must(c, k[0].Seti().Send("/private", 3, odd))
		others = append(others, login(c, k[1], "nobody")) // nothing was kept
		time.Sleep(time.Second)

		for _, cl := range sessions {
			if got := received(cl, "/private"); got != `{"a":1.0,"é":"\/\n"} 2 3` {
				c.Errorf("%s has got %s", cl.Name(), got)
			}
		}
		if got := received(bob, "/private"); got != "1 2" {
			c.Errorf("bob has got %s", got)
		}
		for _, cl := range others {
			if n := cl.Stats().Received; n != 0 {
				c.Errorf("%s has got %d messages", cl.Name(), n)
			}
		}
	})
}

func TestCometWhoseNamesDoNotFitGetsAllMessages(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		k := c.AddComets(2)
		k[0].Seti().LimitRemote(0)
		login(c, k[0], "ann")
		ann := login(c, k[1], "ann")
		time.Sleep(3 * time.Second)
		must(c, k[0].Seti().Send("/private", 1, "ann"))
		c.Until("the message arrives", func() bool { return received(ann, "/private") == "1" })
	})
}

// view is what a listener has been told.
type view struct {
	mu     sync.Mutex
	places map[[2]string]bool
}

func watch(tb testing.TB, k *simcloud.Comet) *view {
	v := &view{places: map[[2]string]bool{}}
	k.Seti().OnPresence(func(p seti.Presence) {
		v.mu.Lock()
		defer v.mu.Unlock()
		at := [2]string{p.User, p.Comet}
		if v.places[at] == p.Present || p.Local != (p.Comet == k.URL()) {
			tb.Errorf("%s is told %+v", k.Name(), p)
		}
		v.places[at] = true
		if !p.Present {
			delete(v.places, at)
		}
	})
	return v
}

func (v *view) equals(want map[[2]string]bool) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return maps.Equal(v.places, want)
}

func TestViewsConverge(t *testing.T) {
	t.Parallel()
	for name, option := range map[string]func(*simcloud.CometConfig){
		"defaults": func(*simcloud.CometConfig) {},
		"links drop messages": func(cfg *simcloud.CometConfig) {
			cfg.Server.MaxQueue, cfg.Server.PeerQueueFactor, cfg.Server.FullQueue = 4, 2, comet.FullQueueDrop
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simcloud.Test(t, func(c *simcloud.Cloud) { converge(c, option) })
		})
	}
}

func converge(c *simcloud.Cloud, option func(*simcloud.CometConfig)) {
	comets := c.AddComets(3, option)
	views, users := map[*simcloud.Comet]*view{}, map[*simcloud.Comet]map[string]*comet.Session{}
	started := func(k *simcloud.Comet) { views[k], users[k] = watch(c, k), map[string]*comet.Session{} }
	churn := func(d time.Duration) {
		steps := testenv.Rounds(6, 12)
		for range steps {
			for _, k := range comets {
				for range 20 {
					user := fmt.Sprintf("%0600d", c.Rand.IntN(150)) // so that lists have several pieces
					if session := users[k][user]; session != nil {
						session.Disconnect()
						delete(users[k], user)
					} else if k.Running() {
						users[k][user] = localSession(c, k.Server)
						must(c, k.Seti().Associate(user, users[k][user]))
					}
				}
			}
			time.Sleep(d / time.Duration(steps))
		}
	}
	for _, k := range comets {
		started(k)
	}
	for round := range 10 {
		order := c.Rand.Perm(len(comets))
		a, b := comets[order[0]], comets[order[1]]
		churn(200 * time.Millisecond)
		c.Note("round %d: %s and %s", round, a.Name(), b.Name())
		[]func(){
			a.Kill, a.Stop, a.Swallow, a.Freeze,
			func() { a.With(b.Host).Port(simcloud.BayeuxPort).Refuse(); a.Cut() },
		}[round%5]()
		churn(c.Between(time.Second, []time.Duration{5 * time.Second, time.Minute}[round/5]))
		c.Network.Heal()
		if !a.Running() {
			a.Start()
			started(a)
		}
		churn(c.Between(0, 2*time.Second))
		b.Cut()
		c.Settle()

		want := map[[2]string]bool{}
		for k, here := range users {
			for user := range here {
				want[[2]string{user, k.URL()}] = true
			}
		}
		for _, k := range comets {
			c.Until(k.Name()+" has told its listener of all users", func() bool { return views[k].equals(want) })
			must(c, k.Seti().ConsistencyCheck())
			for at := range want {
				if !slices.Contains(k.Seti().Comets(at[0]), at[1]) {
					c.Fatalf("%s does not know a user of %s", k.Name(), at[1])
				}
			}
		}
	}
}

// The other comet's own link goes on, so nothing makes it send its list but the request for it.
func TestCometThatWasForgottenIsKnownAgain(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		k := c.AddComets(2)
		login(c, k[1], "ann")
		time.Sleep(5 * time.Second)
		k[0].Seti().ForgetAndMeet(k[1].URL())
		c.Until("ann is known again", func() bool { return len(k[0].Seti().Comets("ann")) == 1 })
	})
}

// slowConn gets everything late.
type slowConn struct {
	net.Conn
	delay time.Duration
}

func (c slowConn) Read(p []byte) (int, error) {
	defer time.Sleep(c.delay)
	return c.Conn.Read(p)
}

func readsSlowly(delay time.Duration) func(*simcloud.CometConfig) {
	return func(cfg *simcloud.CometConfig) {
		dial := cfg.Links.Dial
		cfg.Links.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dial(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return slowConn{conn, delay}, nil
		}
	}
}

// The goodbye takes the other link, which is the faster one here.
func TestLeavingCometGetsItsMessagesOut(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		leaving := c.AddComets(1)[0]
		staying := c.AddComets(1, readsSlowly(300*time.Millisecond))[0]
		ann := login(c, staying, "ann")
		time.Sleep(5 * time.Second)
		must(c, leaving.Seti().Send("/private", 1, "ann"))
		leaving.Stop()
		if err := leaving.Seti().Send("/private", 2, "ann"); !errors.Is(err, seti.ErrLeft) {
			c.Errorf("a message after the goodbye: %v", err)
		}
		c.Until("the message arrives", func() bool { return received(ann, "/private") == "1" })
	})
}

func TestLookup(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		k := c.AddComets(4)
		near, far := login(c, k[0], odd), login(c, k[1], odd, "/a", "/b")
		login(c, k[1], "bob")
		login(c, k[2], odd)
		if far.Subscribe(c.Context(), "/seti/all") == nil {
			c.Fatal("a client observes the cloud")
		}
		time.Sleep(time.Second)
		k[2].Freeze()
		k[3].Kill()
		time.Sleep(100 * time.Millisecond)

		began := time.Now()
		report, err := k[0].Seti().Lookup(c.Context(), odd)
		must(c, err)
		missing := []seti.Missing{{Comet: k[2].URL(), Reason: seti.Silent, Present: true}, {Comet: k[3].URL(), Reason: seti.Unreachable}}
		if took := time.Since(began); took != 2*time.Second || report.Count != 2 || len(report.Sessions) != 2 || !slices.Equal(report.Missing, missing) {
			c.Fatalf("after %v: %+v", took, report)
		}
		got := report.Sessions[1]
		if got.Comet != k[1].URL() || got.Transport != string(far.Transport) || got.Address+":1" != far.Addr(1) ||
			!slices.Equal(got.Channels, []string{"/a", "/b"}) || len(got.Refusals) != 1 || got.Refusals[0].Channel != "/seti/all" {
			c.Errorf("the session on the other comet: %+v", got)
		}
		if text, _ := json.Marshal(report); strings.Contains(string(text), near.ClientID()) || strings.Contains(string(text), far.ClientID()) {
			c.Errorf("a clientId is shown: %s", text)
		}
		c.Network.Heal()
	})
}

func TestDisconnect(t *testing.T) {
	t.Parallel()
	for _, comeBack := range []bool{true, false} {
		simcloud.Test(t, func(c *simcloud.Cloud) {
			k := c.AddComets(2)
			ann := []*simcloud.Client{login(c, k[0], "ann"), login(c, k[1], "ann"), login(c, k[1], "ann")}
			login(c, k[1], "bob")
			for range seti.MaxSessions {
				must(c, k[1].Seti().Associate("ann", localSession(c, k[1].Server)))
			}
			began := time.Now()
			report, err := k[0].Seti().Disconnect(c.Context(), "ann", comeBack)
			if err != nil || report.Count != seti.MaxSessions+3 || len(report.Sessions) != seti.MaxSessions+1 || len(report.Missing) != 0 || time.Since(began) > time.Second {
				c.Errorf("%d sessions, %d described, missing %v: %v", report.Count, len(report.Sessions), report.Missing, err)
			}
			time.Sleep(30 * time.Second)
			for _, cl := range ann {
				if back := cl.Stats().Handshakes == 2; back != comeBack {
					c.Errorf("%s has come back: %v, want %v", cl.Name(), back, comeBack)
				}
			}
			if got := k[0].Seti().Users(); !slices.Equal(got, []string{"bob"}) {
				c.Errorf("users: %v", got)
			}
		})
	}
}

func TestRemoveFrom(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		k := c.AddComets(3)
		clients := []*simcloud.Client{login(c, k[0], odd, "/a/1"), login(c, k[1], odd, "/a/*"), login(c, k[1], odd, "/b"), login(c, k[1], "bob", "/a/1")}
		login(c, k[2], odd, "/a/1")
		time.Sleep(time.Second)
		k[2].Freeze()
		report, err := k[0].Seti().RemoveFrom(c.Context(), odd, "/a/1")
		if missing := []seti.Missing{{Comet: k[2].URL(), Reason: seti.Silent, Present: true}}; err != nil || report.Count != 2 || !slices.Equal(report.Missing, missing) {
			c.Errorf("%+v, %v", report, err)
		}
		c.Network.Heal()
		time.Sleep(10 * time.Second)
		for i, cl := range clients {
			if anew := cl.Stats().Handshakes == 2; anew != (i < 2) {
				c.Errorf("client %d has a new session: %v", i, anew)
			}
		}
	})
}

func TestUnreadableDataDoesNotStopALink(t *testing.T) {
	t.Parallel()
	nested := func(depth int) bayeux.RawJSON {
		return bayeux.RawJSON(strings.Repeat("[", depth) + strings.Repeat("]", depth))
	}
	simcloud.Test(t, func(c *simcloud.Cloud) {
		k := c.AddComets(2)
		ann, users := login(c, k[1], "ann"), k[0].Seti()
		time.Sleep(time.Second)
		if users.Send("/deep", nested(bayeux.MaxDepth-2), "ann") == nil || users.Send("/deep", bayeux.RawJSON("\"\xff\""), "ann") == nil {
			c.Error("data is taken that the other comet cannot read")
		}
		must(c, users.Send("/deep", nested(bayeux.MaxDepth-3), "ann"))
		c.Until("the deepest data arrives", func() bool { return len(ann.Messages("/deep")) == 1 })

		k[0].Server.SendToPeers("/seti/all", nested(bayeux.MaxDepth), "") // as a server without that limit may
		time.Sleep(10 * time.Second)
		must(c, users.Send("/private", 1, "ann"))
		c.Until("the next message arrives", func() bool { return received(ann, "/private") == "1" })
	})
}

func TestCutsDoubleNoMessage(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		k := c.AddComets(2)
		ann, sent := login(c, k[1], "ann"), 0
		for range 20 {
			time.Sleep(2 * time.Second)
			for range 20 {
				sent++
				must(c, k[0].Seti().Send("/private", sent, "ann"))
				time.Sleep(c.Between(0, time.Millisecond))
			}
			k[0].Cut()
		}
		c.Settle()
		last := 0
		for _, m := range ann.Messages("/private") {
			n, _ := strconv.Atoi(string(m.Data))
			if n <= last {
				c.Fatalf("%d comes after %d", n, last)
			}
			last = n
		}
		if last <= 20 {
			c.Errorf("nothing has arrived after the first cut")
		}
	})
}

func TestMessageGoesOnlyToTheCometsOfItsUser(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		k := c.AddComets(3)
		login(c, k[1], "ann")
		time.Sleep(3 * time.Second)
		users := k[0].Seti()
		must(c, users.Send("/private", 1, "ann"))
		if !users.HasSentTo(k[1].URL()) || users.HasSentTo(k[2].URL()) {
			c.Error("the message has not gone to ann's comet alone")
		}
	})
}

func TestListLargerThanTheQueueOfALink(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		full := c.AddComets(1, func(cfg *simcloud.CometConfig) { cfg.Server.MaxQueueBytes, cfg.Server.PeerQueueFactor = 512<<10, 1 })[0]
		for i := range 1500 {
			must(c, full.Seti().Associate(fmt.Sprintf("%01000d", i), localSession(c, full.Server)))
		}
		joining := c.AddComets(1, readsSlowly(10*time.Microsecond))[0]
		c.Until("the list begins", func() bool { return len(joining.Seti().Users()) > 0 })
		for _, user := range full.Seti().Users()[:100] { // most of them are in pieces that have not been sent
			full.Seti().Sessions(user)[0].Disconnect()
		}
		time.Sleep(500 * time.Millisecond)
		if got := joining.Seti().Users(); !slices.Equal(got, full.Seti().Users()) || !joining.LinkedTo(full) {
			c.Errorf("%d users are known; linked: %v", len(got), joining.LinkedTo(full))
		}
	})
}

func TestLookupMergesTheEventsOfAllCometsByTime(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		k := c.AddComets(3)
		var want []string
		for _, at := range []*simcloud.Comet{k[2], k[0], k[1]} {
			at.Server.Session(login(c, at, "ann").ClientID()).Disconnect()
			want = append(want, at.Name())
			time.Sleep(time.Second)
		}
		report, err := k[0].Seti().Lookup(context.Background(), "ann")
		must(c, err)
		var got []string
		for _, event := range report.Recent {
			got = append(got, event.CometName)
		}
		if !slices.Equal(got, want) {
			c.Errorf("got events at %q, want %q", got, want)
		}
	})
}
