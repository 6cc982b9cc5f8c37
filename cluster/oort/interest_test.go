package oort

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestChangesFollowInterest(t *testing.T) {
	c, _ := newTestCloud(t, func(cfg *Config) { cfg.Channels = []string{"/static"} })
	l := c.joinedLink(urlB, "id-b")
	l.subscriptions["/static"] = subscriptionConfirmed
	c.Interest("/chat", true)
	equal(t, "said", answer(t, l), []string{"subscribe /chat"})
	equal(t, "said", answer(t, l), nil)
	c.Interest("/chat", true)
	c.Interest("/service/x", true)
	c.Interest("/oort/cloud", true)
	c.Interest("/never", false)
	c.Interest("/static", true)
	c.Interest("/static", false)
	equal(t, "said", answer(t, l), nil)
	c.Interest("/chat", false)
	equal(t, "said", answer(t, l), []string{"unsubscribe /chat"})
	c.Interest("/short", true)
	c.Interest("/short", false)
	equal(t, "said of what came and went", answer(t, l), nil)
	c.Interest("/foo/", true)
	equal(t, "said", answer(t, l), []string{"subscribe /foo"})
	c.Interest("/foo", false)
	equal(t, "said", answer(t, l), []string{"unsubscribe /foo"})
	if len(l.subscriptions) != 1 || len(l.dirty) != 0 {
		t.Errorf("left over: %v, %v", l.subscriptions, l.dirty)
	}
}

// A link that is down tracks no changes. Its next join subscribes to all channels that are wanted then.
func TestJoinTakesWhatIsWanted(t *testing.T) {
	c, _ := newTestCloud(t, func(cfg *Config) { cfg.Channels = []string{"/static"} })
	l := c.joinedLink(urlB, "id-b")
	c.Interest("/gone", true)
	answer(t, l)
	l.connectionChanged(evEnded)
	c.Interest("/gone", false)
	c.Interest("/b", true)
	c.Interest("/a", true)
	if len(l.dirty) != 0 || len(l.subscriptions) != 0 {
		t.Errorf("remembered: %v, %v", l.subscriptions, l.dirty)
	}
	c.handshakeFrom(t, "s1", extOf(urlB, "id-b2"))
	l.onHandshake(handshakeReply(t, urlB, "id-b2"))
	equal(t, "the join", answer(t, l), []string{
		"subscribe /oort/cloud", "subscribe /a", "subscribe /b", "subscribe /static",
		`/oort/cloud ["` + urlB + `"]`,
		`/service/oort {"oortId":"` + c.ID() + `","oortURL":"` + urlA + `"}`,
	})
	if l.state != Joined {
		t.Errorf("link is %v", l.state)
	}
}

// When a session resumes, the join is repeated, and channels that are no longer wanted are unsubscribed.
func TestResumedSession(t *testing.T) {
	c, _ := newTestCloud(t, nil)
	c.handshakeFrom(t, "s1", extOf(urlB, "id-b"))
	l := c.joinedLink(urlB, "id-b")
	c.Interest("/old", true)
	answer(t, l)
	l.connectionChanged(evCut)
	c.Interest("/old", false)
	c.Interest("/new", true)
	l.connectionChanged(evResumed)
	if l.state != Joining {
		t.Fatalf("link is %v", l.state)
	}
	if said := answer(t, l); len(said) != 4 || said[1] != "subscribe /new" {
		t.Errorf("the join: %q", said)
	}
	equal(t, "afterwards", answer(t, l), []string{"unsubscribe /old"})
}

func TestRefusedJoinIsRepeated(t *testing.T) {
	c, _ := newTestCloud(t, nil)
	c.handshakeFrom(t, "s1", extOf(urlB, "id-b"))
	l := c.joinedLink(urlB, "id-b")
	l.connectionChanged(evCut)
	l.connectionChanged(evResumed)
	tk := c.nextTask(l)
	if !tk.join || c.finishJoin(l, tk.session, false) || l.state != Joining {
		t.Fatalf("join %v, link is %v", tk.join, l.state)
	}
	if again := c.nextTask(l); !again.join || len(again.requests) != len(tk.requests) {
		t.Error("not repeated")
	}
}

// Replies from an earlier session are ignored.
func TestLateRepliesAreNotLearnt(t *testing.T) {
	c, _ := newTestCloud(t, nil)
	l := c.joinedLink(urlB, "id-b")
	c.Interest("/chat", true)
	tk := c.nextTask(l)
	l.connectionChanged(evEnded)
	c.applyReplies(l, tk.session, tk.requests, []client.Reply{reply(t, `{"successful":true}`)})
	c.retryChanges(l, tk)
	if len(l.subscriptions) != 0 || len(l.dirty) != 0 {
		t.Errorf("learned: %v, %v", l.subscriptions, l.dirty)
	}
}

func TestUnansweredChangesAreRepeated(t *testing.T) {
	c, _ := newTestCloud(t, nil)
	l := c.joinedLink(urlB, "id-b")
	c.Interest("/chat", true)
	c.retryChanges(l, c.nextTask(l))
	equal(t, "said", answer(t, l), []string{"subscribe /chat"})
	c.Interest("/chat", false)
	c.retryChanges(l, c.nextTask(l))
	c.Interest("/chat", true)
	equal(t, "said", answer(t, l), []string{"subscribe /chat"})
	c.Interest("/chat", false)
	c.retryChanges(l, c.nextTask(l))
	equal(t, "said", answer(t, l), []string{"unsubscribe /chat"})
}

// startConfirmed runs Confirmed in the bubble and tells when it has returned.
func startConfirmed(ctx context.Context, c *Cloud, channel string) (returned func() bool) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		c.Confirmed(ctx, channel)
	}()
	return func() bool {
		synctest.Wait()
		select {
		case <-done:
			return true
		default:
			return false
		}
	}
}

func TestConfirmedWaitsForAllJoinedLinks(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		c, _ := newTestCloud(t, nil)
		b, d := c.joinedLink(urlB, "id-b"), c.joinedLink(urlC, "id-c")
		c.ensureLink("http://down/cometd", "", time.Now())
		c.Interest("/chat", true)
		first, second := startConfirmed(t.Context(), c, "/chat"), startConfirmed(t.Context(), c, "/chat")
		if first() {
			t.Fatal("did not wait")
		}
		answer(t, b)
		if first() || second() {
			t.Fatal("did not wait for the second link")
		}
		answer(t, d)
		if !first() || !second() {
			t.Fatal("still waiting")
		}
		if !startConfirmed(t.Context(), c, "/chat")() {
			t.Error("waits for what is confirmed")
		}
		if len(c.confirmWaits) != 0 {
			t.Errorf("waiting still: %v", c.confirmWaits)
		}
	})
}

// A link that is about to join is waited for: its join brings the channel.
func TestConfirmedWaitsForJoin(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		c, _ := newTestCloud(t, nil)
		c.Interest("/chat", true)
		l := c.ensureLink(urlB, "", time.Now())
		l.onHandshake(handshakeReply(t, urlB, "id-b"))
		returned := startConfirmed(t.Context(), c, "/chat")
		if returned() {
			t.Fatal("did not wait for a link that waits for its peer")
		}
		c.handshakeFrom(t, "s1", extOf(urlB, "id-b"))
		if returned() || l.state != Joining {
			t.Fatalf("did not wait for the join; link is %v", l.state)
		}
		answer(t, l)
		if !returned() {
			t.Error("still waiting")
		}
		// A server that is no comet of a cloud is never waited for.
		c.ensureLink(urlC, "", time.Now()).onHandshake(reply(t, `{"successful":true,"clientId":"x"}`))
		if !startConfirmed(t.Context(), c, "/chat")() {
			t.Error("waits for a server without Oort")
		}
	})
}

// A new session starts without subscriptions, even if the end of the old one was not reported.
func TestNewSessionForgets(t *testing.T) {
	c, _ := newTestCloud(t, nil)
	c.handshakeFrom(t, "s1", extOf(urlB, "id-b"))
	l := c.joinedLink(urlB, "id-b")
	c.Interest("/gone", true)
	answer(t, l)
	c.Interest("/gone", false)
	c.Interest("/chat", true)
	l.onHandshake(handshakeReply(t, urlB, "id-b"))
	if said := answer(t, l); len(said) != 4 || said[1] != "subscribe /chat" {
		t.Errorf("the join: %q", said)
	}
	equal(t, "afterwards", answer(t, l), nil)
}

func TestConfirmedDoesNotWaitInVain(t *testing.T) {
	for name, happens := range map[string]func(c *Cloud, l *link){
		"ended":    func(_ *Cloud, l *link) { l.connectionChanged(evEnded) },
		"goodbye":  func(c *Cloud, _ *link) { c.PeerGone("s1", true) },
		"unwanted": func(c *Cloud, _ *link) { c.Interest("/chat", false) },
		"denied":   func(_ *Cloud, l *link) { answer(t, l, "/chat") },
		"closing":  func(c *Cloud, _ *link) { c.beginShutdown() },
		"taken for dead": func(c *Cloud, l *link) {
			l.gossip = gossipUp
			c.applyView(&cluster.View{})
		},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				c, _ := newTestCloud(t, nil)
				c.handshakeFrom(t, "s1", extOf(urlB, "id-b"))
				l := c.joinedLink(urlB, "id-b")
				c.Interest("/chat", true)
				returned := startConfirmed(t.Context(), c, "/chat")
				if returned() {
					t.Fatal("did not wait at all")
				}
				began := time.Now()
				happens(c, l)
				if !returned() || time.Since(began) != 0 {
					t.Error("waited on")
				}
			})
		})
	}
}

func TestConfirmedIsBounded(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		c, _ := newTestCloud(t, nil)
		l := c.joinedLink(urlB, "id-b")
		c.Interest("/chat", true)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		began := time.Now()
		c.Confirmed(ctx, "/chat")
		if d := time.Since(began); d != 10*time.Millisecond {
			t.Errorf("returned %v after ctx began", d)
		}
		began = time.Now()
		c.Confirmed(t.Context(), "/chat")
		if d := time.Since(began); d != c.cfg.ConfirmTimeout {
			t.Errorf("returned after %v, bound is %v", d, c.cfg.ConfirmTimeout)
		}
		// After one timeout, nobody waits for the peer until it answers.
		c.Interest("/other", true)
		if !startConfirmed(t.Context(), c, "/other")() {
			t.Error("waited again for a silent peer")
		}
		answer(t, l)
		c.Interest("/third", true)
		if startConfirmed(t.Context(), c, "/third")() {
			t.Error("not waited for although it answers again")
		}
		answer(t, l)
		if n := c.counts.late.Load(); n != 3 {
			t.Errorf("%d counted as late, want the three that did not wait for the answer", n)
		}
	})
}

func TestConfirmedOfWhatIsNotObserved(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		c, _ := newTestCloud(t, nil)
		c.joinedLink(urlB, "id-b")
		c.Interest("/service/x", true)
		for _, ch := range []string{"/service/x", "/oort/cloud", "/nobody"} {
			if !startConfirmed(t.Context(), c, ch)() {
				t.Errorf("waits for %s", ch)
			}
		}
	})
}

func TestSubscribeDuringABreakCountsAsLateIfThePeerIsAlive(t *testing.T) {
	t.Parallel()
	for end, want := range map[event]uint64{evResumed: 1, evEnded: 0} {
		c, _ := newTestCloud(t, nil)
		c.handshakeFrom(t, "s1", extOf(urlB, "id-b"))
		l := c.joinedLink(urlB, "id-b")
		c.Interest("/old", true)
		answer(t, l)
		l.connectionChanged(evCut)
		l.onRetry(errors.New("connection refused"))
		c.Interest("/new", true)
		c.Confirmed(t.Context(), "/old")
		c.Confirmed(t.Context(), "/new")
		l.connectionChanged(end)
		if got := c.counts.late.Load(); got != want {
			t.Errorf("got %d late subscribes when the link is %v, want %d", got, l.state, want)
		}
	}
}

// A process that has died published nothing that the subscriber could have missed.
func TestSubscribeBetweenSessionsCountsAsLateUnlessThePeerRestarted(t *testing.T) {
	t.Parallel()
	for nextID, want := range map[string]uint64{"id-b": 1, "id-restarted": 0} {
		c, _ := newTestCloud(t, nil)
		c.joinedLink(urlB, "id-b").connectionChanged(evEnded)
		c.Interest("/chat", true)
		c.Confirmed(t.Context(), "/chat")
		c.Interest("/chat", false) // joinedLink sends no subscribes.
		l := c.joinedLink(urlB, nextID)
		for _, channel := range []string{"/first", "/second"} { // Only the first reply counts the subscribe.
			c.Interest(channel, true)
			answer(t, l)
			if got := c.counts.late.Load(); got != want {
				t.Errorf("got %d late subscribes after %s has confirmed %s, want %d", got, nextID, channel, want)
			}
		}
	}
}
