package comet

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet/internal/duplex"
	"github.com/halleycomet/halley/comet/internal/move"
	"github.com/halleycomet/halley/internal/gaps"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/movewire"
)

func TestMissedEndsEarlierSubscribersAtTheDrainRate(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f, _ := startCloud(t, func(c *Config) { c.DrainRate = 2 })
		earlier := []string{f.connected("/a", "/b"), f.connected("/a"), f.connected("/b")}
		local := f.NewLocalSession()
		if err := local.Handshake(""); err != nil {
			t.Fatal(err)
		}
		if err := local.Subscribe("/a", func(*bayeux.Message) {}); err != nil {
			t.Fatal(err)
		}
		localEnd := make(chan Cause, 1)
		local.Session().OnRemoved(func(_ *Session, why Cause) { localEnd <- why })
		spared := []string{f.connected("/c")}
		time.Sleep(time.Second)
		lastMissing := time.Now()
		time.Sleep(time.Second)
		spared = append(spared, f.connected("/a", "/later"))

		names := f.Missed(map[string]time.Time{"/a": lastMissing, "/b": lastMissing, "/later": lastMissing})
		if slices.Sort(names); !slices.Equal(names, []string{"/a", "/b"}) {
			t.Errorf("sessions are ended on %q", names)
		}
		for want := 1.0; want <= 4; want++ {
			synctest.Wait()
			if got := f.cutsBy("missed"); got != want {
				t.Errorf("%v sessions have ended, want %v", got, want)
			}
			for _, id := range earlier {
				if s := f.sessions.find(id); s != nil && !s.hasMissed() {
					t.Error("a session that awaits its end could move")
				}
			}
			time.Sleep(time.Second / 2)
		}
		for _, id := range earlier {
			mustHold(t, f.post(id, connectBody), "402::session_unknown")
		}
		for _, id := range spared {
			f.session(id)
		}
		if why := receive(t, "the local session's end", localEnd); why != CauseExpired {
			t.Errorf("the local session has ended with the cause %s", why)
		}
	})
}

func TestMissedEndsASessionThatWasConfirmedEarly(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f, _ := startCloud(t, nil)
		waiting, allowed := f.session(f.connected()), f.session(f.connected())
		for _, s := range []*session{waiting, allowed} {
			f.channels.beginHold(s, "/a", false)
			f.awaitForwarded(s, "/a")
		}
		time.Sleep(time.Second)
		lastMissing := time.Now()
		f.post(allowed.id, `[{"channel":"/meta/subscribe","clientId":"%","subscription":"/a"}]`)
		f.Missed(map[string]time.Time{"/a": lastMissing})
		eventually(t, "both sessions have ended", func() bool { return f.cutsBy("missed") == 2 })
	})
}

func TestLinkLearnsOnlyOfMessagesThatNoSubscriptionHasBrought(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f, _ := startCloud(t, nil)
		link := f.session(f.counting().id)
		f.channels.subscribe(link, true, "/wide/**")
		publisher := f.connected()
		for _, channel := range []string{"/b", "/wide/x", "/narrow/x"} {
			publish(f, publisher, channel, 1)
		}
		names := []string{"/b", "/wide/x", "/quiet", "/narrow/x", "/narrow/*"}
		for _, name := range names {
			f.channels.subscribe(link, true, name)
		}
		for i, last := range gaps.Decode[gaps.Preceding](f.channels.describePreceding(link, names)).Last {
			if hasGap, want := last != 0, i >= 3; hasGap != want {
				t.Errorf("%s has a gap: %v, want %v", names[i], hasGap, want)
			}
			names[i] = ""
		}
		if names[0] != "" {
			t.Error("the reply says nothing")
		}
	})
}

func TestLinkThatLacksAnEvictedMessageMustHandshake(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f, _ := startCloud(t, func(c *Config) { c.MaxQueue, c.PeerQueueFactor = 4, 2 })
		publisher, link := f.connected(), f.counting()
		var published []gaps.Stamp
		for i := range 20 {
			time.Sleep(10 * time.Millisecond)
			published = append(published, gaps.Now())
			publish(f, publisher, "/b", i)
			link.hears(i, i)
		}
		link.Close()
		f.settled(link.id)
		mustHold(t, f.post(link.id, hasReceived(3)), "402::session_unknown")

		former := gaps.Decode[gaps.Former](f.formerLinks.describe(""))
		for received, firstMissing := range map[int64]int{3: 0, 18: 18} {
			var book gaps.Ledger
			book.BeginSession(link.id, gaps.Former{}).Store(received)
			book.Settle(1)
			book.BeginSession("next", former)
			if at := published[firstMissing]; book.Lacks(1, at-1) || !book.Lacks(1, at+gaps.Stamp(5*time.Millisecond)) {
				t.Errorf("with %d messages received, the gap does not begin at message %d: %v", received, firstMissing, former)
			}
		}
	})
}

func TestMovedSessionIsOwedMessagesFromTheEndOfItsMove(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		old, srv := shake(t, newServer(t, nil)), newServer(t, nil)
		beforeMove := gaps.Now() + 2
		time.Sleep(time.Second)
		old.move.Store(new(move.Move))
		offer, _ := old.describeForMove()
		arriving, why := moveOwner{srv}.Admit(old.id, new(move.Move), offer)
		if why != "" {
			t.Fatalf("the session is not admitted: %s", why)
		}
		arrived := arriving.(*arrivingSession).session
		srv.channels.subscribe(arrived, false, "/a")
		if owed := srv.channels.subscribedBefore("/a", gaps.Never); len(owed) != 0 {
			t.Errorf("a gap during the move would end %d sessions, want 0", len(owed))
		}
		state, _ := old.endForMove(offer)
		if why := arriving.Continue(state); why != "" {
			t.Fatalf("the move has failed: %s", why)
		}
		if owed := srv.channels.subscribedBefore("/a", beforeMove); len(owed) != 1 {
			t.Errorf("a gap before the move would end %d sessions, want 1", len(owed))
		}
		if !arrived.mayHaveLostInTransit() {
			t.Error("a balancer could not report a loss on the WebSocket to the former comet")
		}
	})
}

func TestSessionThatAwaitsItsEndCannotMove(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f, _ := startCloud(t, func(c *Config) { c.DrainRate = 1 })
		first, second := f.session(f.connected()), f.session(f.connected())
		f.EndMissed([]*Session{first.asPublic(), second.asPublic()})
		synctest.Wait()
		if why, mayPass := second.obstacleToMove(); why != movewire.Link || mayPass {
			t.Errorf("got the obstacle %q (may pass: %v), want %q for good", why, mayPass, movewire.Link)
		}
	})
}

func TestSessionThatMissesAMessageDuringItsMoveStays(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f, _ := startCloud(t, func(c *Config) { c.DrainRate = 1 })
		first, moving := f.session(f.connected()), f.session(f.connected())
		moving.move.Store(new(move.Move))
		offer, _ := moving.describeForMove()
		f.EndMissed([]*Session{first.asPublic(), moving.asPublic()}) // The second has to wait for its turn.
		_, why := moving.endForMove(offer)
		moving.move.Store(nil)
		if why != movewire.Link {
			t.Errorf("the move ends with the reason %q, want %q", why, movewire.Link)
		}
	})
}

func TestDroppedAnswerEndsItsSessionUnlessMessagesMayBeDropped(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		change func(*Config)
		want   string
	}{
		"by default":    {nil, "402::session_unknown"},
		"with dropping": {func(c *Config) { c.FullQueue = FullQueueDrop }, `"successful":true`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				f := start(t, tc.change)
				id := f.connected()
				f.deliver(id, 1, 2*duplex.WriteChunk)
				answers := &f.Server.backlog.answers
				answers.reserve(int(answers.max))
				res := f.request(http.MethodPost, "/cometd", strings.ReplaceAll(connectBody, "%", id))
				answers.free(int(answers.max))
				if n := f.drops(dropTotalBytes); res.status != http.StatusServiceUnavailable || n != 1 {
					t.Fatalf("got the status %d and %v dropped messages, want 503 and 1", res.status, n)
				}
				synctest.Wait()
				mustHold(t, f.post(id, connectBody), tc.want)
			})
		})
	}
}
