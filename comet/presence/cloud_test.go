package presence_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/test/simcloud"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// withPresence is an option for comets. They believe what a handshake says about its user.
func withPresence(c *simcloud.Cloud) func(*simcloud.CometConfig) {
	return func(cfg *simcloud.CometConfig) {
		cfg.PresenceChannels = []string{"/rooms/*"}
		cfg.Setup = func(s *comet.Server) {
			users := c.Comets[slices.IndexFunc(c.Comets, func(k *simcloud.Comet) bool { return k.Server == s })].Seti()
			s.AddSessionListener(comet.SessionListener{Added: func(session *comet.Session, m *comet.Message) {
				_ = users.Associate(m.ExtField("user").Text(), session) // or it has none
			}})
		}
	}
}

func as(user string) func(*client.Config) {
	return func(cfg *client.Config) {
		cfg.HandshakeExt = func() bayeux.RawJSON { return `{"user":` + bayeux.String(user) + `}` }
	}
}

// pageOf replays what a client has got in all its sessions.
func pageOf(t testing.TB, k *simcloud.Client) *page {
	t.Helper()
	p, session := new(page), ""
	for _, m := range k.Messages(asking) {
		if m.Session != session && m.Data.Field("users") == "" {
			t.Fatalf("a session begins with %s", m.Data)
		}
		session = m.Session
		p.read(t, m.Data)
	}
	return p
}

// Users who come back never leave, whoever watches from wherever. The others leave, but not too soon.
func TestTheLossOfAComet(t *testing.T) {
	t.Parallel()
	for name, loss := range map[string]struct {
		happen func(*simcloud.Cloud, *simcloud.Comet)
		within time.Duration
	}{
		"killed":    {func(_ *simcloud.Cloud, k *simcloud.Comet) { k.Kill() }, 22 * time.Second},
		"silent":    {func(_ *simcloud.Cloud, k *simcloud.Comet) { k.Swallow() }, 45 * time.Second},
		"drained":   {func(_ *simcloud.Cloud, k *simcloud.Comet) { k.Stop() }, 15 * time.Second},
		"restarted": {func(_ *simcloud.Cloud, k *simcloud.Comet) { k.Kill(); k.Start() }, 12 * time.Second},
		"upgraded":  {func(_ *simcloud.Cloud, k *simcloud.Comet) { k.Stop(); k.Start() }, 15 * time.Second},
		"replaced":  {func(c *simcloud.Cloud, k *simcloud.Comet) { k.Kill(); c.AddComets(1, withPresence(c)) }, 22 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simcloud.Test(t, func(c *simcloud.Cloud) {
				t := c.T
				lost, b := c.AddComets(3, withPresence(c))[0], c.AddBalancer()
				var stayers []string
				for i := 0; len(lost.Clients()) < 2; i++ {
					stayers = append(stayers, fmt.Sprintf("user-%02d", i))
					b.AddClient([]client.Transport{client.WebSocket, client.LongPolling}[i%2], []string{room, asking}, as(stayers[i]))
					c.Settle()
				}
				open(t, lost.Node(), "zoe", room)
				time.Sleep(settled)

				began := time.Now()
				loss.happen(c, lost)
				var newcomers []*tab // at once, also at a comet that has just started
				for _, k := range c.Comets {
					if k.Running() && (k != lost || name != "silent") {
						newcomers = append(newcomers, open(t, k.Node(), "", asking))
					}
				}
				last := c.Comets[len(c.Comets)-1].Node()
				time.Sleep(time.Until(began.Add(linger - settled)))
				for _, w := range newcomers {
					if got := w.take(); len(got) != 1 || !slices.Equal(new(page).read(t, got...).names(), append(stayers, "zoe")) {
						t.Errorf("a newcomer got %s", got)
					}
				}
				c.Until("zoe has left", func() bool {
					return slices.Equal(usersOf(t, last, room), stayers) && slices.Equal(usersOf(t, c.Comets[1].Node(), room), stayers)
				})
				took := time.Since(began)
				t.Logf("zoe has left after %v", took)
				if took < linger || took > loss.within {
					t.Errorf("zoe has left after %v", took)
				}
				time.Sleep(2 * linger)
				for _, w := range newcomers {
					w.gets(0, bayeux.RawJSON(fmt.Sprintf(`{"joined":[],"left":["zoe"],"count":%d}`, len(stayers))))
				}
				for _, k := range c.Clients {
					p := pageOf(t, k)
					if slices.ContainsFunc(p.left, func(user string) bool { return user != "zoe" }) || !slices.Equal(p.names(), stayers) {
						t.Errorf("%s has %q, and saw %q leave", k.Name(), p.names(), p.left)
					}
				}
			})
		})
	}
}

// A comet without presence is like one of an earlier release: its clients may publish anything.
func TestBesideACometWithoutPresence(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		t := c.T
		forwardAll := func(cfg *simcloud.CometConfig) { cfg.Links.Channels = []string{"/**"} }
		durable := c.AddComets(1, simcloud.Durable("/**"))[0]
		plain := c.AddComets(1, forwardAll)[0]
		ours := c.AddComets(1, withPresence(c), simcloud.Durable("/**"), forwardAll)[0]
		eve := open(t, plain.Node(), "eve", asking, "/presence/**")
		ann := ours.AddClient(client.WebSocket, []string{room, asking, "/presence/**"}, as("ann"), simcloud.Resume)
		c.Settle()
		eve.gets(settled)
		if ann.Position(room) == 0 || slices.Contains(ours.Server.Interests(), asking) {
			t.Errorf("the position is %d, and the links are asked for %q", ann.Position(room), ours.Server.Interests())
		}
		for _, k := range []*simcloud.Comet{plain, durable} {
			forger := open(t, k.Node(), "")
			must(t, forger.Publish(asking, bayeux.RawJSON(`{"users":["eve"],"count":1}`)))
			must(t, forger.Publish("/presence/lobby", 1))
		}
		time.Sleep(settled)
		if got := ann.Messages(asking); len(got) != 1 || got[0].Data != `{"users":["ann"],"count":1}` || len(ann.Messages("/presence/lobby")) == 0 {
			t.Errorf("got %v, and %v on another channel", got, ann.Messages("/presence/lobby"))
		}
	})
}

// The model: a user must be listed while subscribed and for 10 s more, and must not be listed long after that.
func TestAgainstAModel(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		t := c.T
		type visit struct {
			*tab
			comet         *simcloud.Comet
			user, channel string
			from          time.Time // since when it must be listed
			until, atMost time.Time // zero while it lasts
		}
		type watcher struct {
			*tab
			page
			comet   *simcloud.Comet
			channel string
			since   time.Time
		}
		comets, channels := c.AddComets(3, withPresence(c)), []string{room, "/rooms/" + strings.Repeat("2", 100)}
		var visits []*visit
		var watchers []*watcher
		end := func(v *visit, slack time.Duration) {
			if now := time.Now(); v.until.IsZero() {
				v.until, v.atMost = now.Add(linger), now.Add(linger+slack)
			}
		}
		lose := func(k *simcloud.Comet) {
			watchers = slices.DeleteFunc(watchers, func(w *watcher) bool { return w.comet == k })
			for _, v := range visits {
				if now := time.Now(); v.comet == k && (v.until.IsZero() || v.atMost.After(now)) {
					end(v, 0)
					// The others notice within 11 s, and a comet that starts just before keeps the users for its own 10 s.
					v.comet, v.atMost = nil, now.Add(25*time.Second)
					if v.from.After(now) {
						v.from = v.until // it may not have been shared
					}
				}
			}
		}
		checked, calm := 0, time.Now()
		for range testenv.Rounds(300, 600) {
			k, channel := comets[c.Rand.IntN(len(comets))], channels[c.Rand.IntN(len(channels))]
			switch dice := c.Rand.IntN(100); {
			case !k.Running():
				if dice < 30 {
					k.Start()
					usersOf(t, k.Node(), room)
					calm = time.Now()
				}
			case dice < 25:
				user := fmt.Sprint("user-", c.Rand.IntN(40))
				visits = append(visits, &visit{tab: open(t, k.Node(), user, channel), comet: k, user: user, channel: channel, from: time.Now().Add(settled)})
			case dice < 85 && len(visits) > 0:
				if v := visits[c.Rand.IntN(len(visits))]; v.until.IsZero() {
					must(t, v.Disconnect())
					end(v, settled)
				}
			case dice < 95:
				watchers = append(watchers, &watcher{tab: open(t, k.Node(), "", "/presence"+channel), comet: k, channel: channel, since: time.Now()})
			case time.Since(calm) > settled && slices.ContainsFunc(comets, func(other *simcloud.Comet) bool { return other != k && other.Running() }):
				lose(k)
				[]func(){k.Kill, k.Stop}[dice%2]()
			}
			time.Sleep(c.Between(0, 600*time.Millisecond))
			now := time.Now()
			visits = slices.DeleteFunc(visits, func(v *visit) bool { return !v.until.IsZero() && v.atMost.Before(now) })
			for _, w := range watchers {
				w.read(t, w.take()...)
				if w.users == nil && now.Sub(w.since) < settled {
					continue
				}
				unexplained := maps.Clone(w.users)
				for _, v := range visits {
					if v.channel != w.channel {
						continue
					}
					delete(unexplained, v.user)
					if !w.users[v.user] && v.from.Before(now) && (v.until.IsZero() || v.until.After(now)) {
						t.Fatalf("%s misses %s, who is there from %v until %v, at %v", w.comet.Name(), v.user, v.from, v.until, now)
					}
				}
				checked++
				if len(unexplained) > 0 {
					t.Fatalf("%s has %v at %v", w.comet.Name(), unexplained, now)
				}
			}
		}
		if checked < 100 {
			t.Errorf("only %d lists were checked", checked)
		}

		for _, v := range visits {
			v.Session().Disconnect()
		}
		for _, w := range watchers {
			w.Session().Disconnect()
		}
		time.Sleep(3 * linger)
		for _, k := range comets {
			if k.Running() && k.Node().Presence().Kept() != 0 {
				t.Errorf("%s keeps something: %s", k.Name(), metrics(t, k.Node()))
			}
		}
	})
}
