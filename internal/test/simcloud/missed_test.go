package simcloud_test

import (
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/internal/test/simcloud"
)

// gapScene has a comet whose clients listen, and one at which messages are published. Neither takes itself out of service.
type gapScene struct {
	*simcloud.Cloud
	receiver, sender *simcloud.Comet
}

func playGap(t *testing.T, test func(*gapScene)) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		comets := c.AddComets(2, func(cfg *simcloud.CometConfig) {
			cfg.Links.StepBackAfter = time.Hour
			cfg.Links.MaxMessageSize = 1 << 20
			cfg.Server.MaxQueueBytes, cfg.Server.PeerQueueFactor = 2<<20, 1
		})
		test(&gapScene{c, comets[0], comets[1]})
	})
}

func (s *gapScene) listen(channel string) *simcloud.Client {
	k := s.receiver.AddClient(client.WebSocket, []string{channel})
	s.Until("the client has subscribed", k.Ready)
	time.Sleep(100 * time.Millisecond)
	return k
}

func (s *gapScene) publish(data any, channels ...string) {
	for _, name := range channels {
		channel, err := s.sender.Server.Channel(name)
		if err == nil {
			err = channel.Publish(nil, data)
		}
		if err != nil {
			s.Fatal(err)
		}
	}
}

// mustHaveSessions checks how many sessions each client has begun, once the cluster is whole again.
func (s *gapScene) mustHaveSessions(want map[*simcloud.Client]int) {
	s.Helper()
	s.Settle()
	time.Sleep(5 * time.Second)
	for k, sessions := range want {
		if k.Handshakes() != sessions {
			s.Errorf("%s has begun %d sessions, want %d", k.Name(), k.Handshakes(), sessions)
		}
	}
}

func TestPartitionEndsOnlyTheSessionsThatMissedAMessage(t *testing.T) {
	playGap(t, func(s *gapScene) {
		news, sport, quiet, earlier := s.listen("/news"), s.listen("/sport/*"), s.listen("/quiet"), s.listen("/earlier")
		s.publish(1, "/news", "/earlier")
		time.Sleep(50 * time.Millisecond) // The link has not confirmed these yet.
		parted := s.receiver.With(s.sender.Host)
		parted.Refuse()
		parted.Cut()
		newcomer := s.listen("/new")
		s.publish(2, "/news", "/new")
		time.Sleep(40 * time.Second)
		s.publish(3, "/sport/tennis")
		time.Sleep(time.Second)
		later := s.listen("/news")
		parted.Heal()
		s.mustHaveSessions(map[*simcloud.Client]int{news: 2, sport: 2, newcomer: 2, quiet: 1, earlier: 1, later: 1})

		// A gap counts once.
		parted.Cut()
		s.mustHaveSessions(map[*simcloud.Client]int{news: 2, sport: 2, newcomer: 2, quiet: 1, earlier: 1, later: 1})
	})
}

func TestBriefBreakEndsOnlyASessionThatTheLinkDidNotKnow(t *testing.T) {
	playGap(t, func(s *gapScene) {
		known := s.listen("/known")
		link := linkBetween(s.sender, s.receiver)
		link.Refuse()
		link.Cut()
		unknown, quiet := s.listen("/unknown"), s.listen("/quiet")
		s.publish(1, "/known", "/unknown")
		link.Heal()
		s.mustHaveSessions(map[*simcloud.Client]int{known: 1, unknown: 2, quiet: 1})
		if got := known.Messages("/known"); len(got) != 1 {
			s.Errorf("the session that goes on has got %d messages, want 1", len(got))
		}
	})
}

func TestOverflowOfALinkEndsTheSessionsThatMissedAMessage(t *testing.T) {
	playGap(t, func(s *gapScene) {
		news, earlier := s.listen("/news"), s.listen("/earlier")
		s.listen("/bulk")
		link := linkBetween(s.sender, s.receiver)
		link.Freeze()
		s.publish(1, "/earlier") // It waits in the connection.
		for i := range 200 {
			time.Sleep(time.Millisecond)
			s.publish(strings.Repeat("x", 50_000), "/bulk")
			if i == 150 {
				s.publish(1, "/news")
			}
		}
		link.Heal()
		time.Sleep(time.Second)
		s.mustHaveSessions(map[*simcloud.Client]int{news: 2, earlier: 2 - len(earlier.Messages("/earlier"))})
	})
}

func TestMessageThatIsTooLargeForALinkEndsItsSubscribers(t *testing.T) {
	playGap(t, func(s *gapScene) {
		large, quiet := s.listen("/large"), s.listen("/quiet")
		s.publish(strings.Repeat("x", 3<<19), "/large")
		time.Sleep(time.Second)
		s.mustHaveSessions(map[*simcloud.Client]int{large: 2, quiet: 1})
	})
}

func TestPageLosesOnlyOneSessionToASlowLink(t *testing.T) {
	playGap(t, func(s *gapScene) {
		link := linkBetween(s.sender, s.receiver)
		page := s.receiver.AddClient(client.WebSocket, []string{"/own"})
		for range 10 { // The link passes its data on every two seconds.
			link.Freeze()
			for range 4 {
				time.Sleep(500 * time.Millisecond)
				s.publish(1, "/own")
			}
			link.Heal()
			time.Sleep(time.Microsecond)
		}
		s.mustHaveSessions(map[*simcloud.Client]int{page: 2})
		page.Stop()
		time.Sleep(2 * time.Minute)
		channel, err := s.sender.Server.Channel("/own")
		if err != nil {
			s.Fatal(err)
		}
		_, before := s.Network.Traffic(simcloud.BayeuxPort)
		if err := channel.Publish(nil, strings.Repeat("x", 50_000)); err != nil {
			s.Fatal(err)
		}
		time.Sleep(time.Second)
		if _, after := s.Network.Traffic(simcloud.BayeuxPort); after-before > 50_000 {
			s.Error("the channel is still forwarded")
		}
	})
}

func TestPartitionEndsTheSessionsOfAUserWhoMissedAMessage(t *testing.T) {
	playGap(t, func(s *gapScene) {
		logIn := func(user string) *simcloud.Client {
			k := s.listen("/**")
			if err := s.receiver.Seti().Associate(user, s.receiver.Server.Session(k.ClientID())); err != nil {
				s.Fatal(err)
			}
			return k
		}
		send := func(users ...string) {
			time.Sleep(time.Second)
			if err := s.sender.Seti().Send("/notice", 1, users...); err != nil {
				s.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		ann, bob := logIn("ann"), logIn("bob")
		send("ann", "bob")
		parted := s.receiver.With(s.sender.Host)
		parted.Refuse()
		parted.Cut()
		time.Sleep(30 * time.Second)
		send("ann")
		annsNext := logIn("ann")
		parted.Heal()
		s.mustHaveSessions(map[*simcloud.Client]int{ann: 2, bob: 1, annsNext: 1})
	})
}

func TestUserWhoComesDuringABriefBreakGetsTheirMessage(t *testing.T) {
	playGap(t, func(s *gapScene) {
		logIn := func(at *simcloud.Comet) *simcloud.Client {
			k := at.AddClient(client.WebSocket, []string{"/notice"})
			s.Until("the client has subscribed", k.Ready)
			if err := at.Seti().Associate("ann", at.Server.Session(k.ClientID())); err != nil {
				s.Fatal(err)
			}
			time.Sleep(time.Second)
			return k
		}
		logIn(s.sender)
		parted := s.receiver.With(s.sender.Host)
		parted.Refuse()
		parted.Cut()
		second := logIn(s.receiver)
		if err := s.sender.Seti().Send("/notice", 1, "ann"); err != nil {
			s.Fatal(err)
		}
		parted.Heal()
		s.mustHaveSessions(map[*simcloud.Client]int{second: 1})
		if got := second.Messages("/notice"); len(got) != 1 {
			s.Errorf("the second session has got %d messages, want 1", len(got))
		}
	})
}
