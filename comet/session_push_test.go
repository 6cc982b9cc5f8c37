package comet_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// countingUser returns a client that acknowledges by count, and has subscribed.
func (w *world) countingUser(r *reader, socket bool, subscriptions ...string) *user {
	u := w.user()
	u.counts = true
	u.join(r, socket, subscriptions...)
	w.settle()
	return u
}

// connectReplies is how many connects have been answered, and so how many acknowledgements the client has sent.
func (u *user) connectReplies() (n int) {
	for _, m := range u.all {
		if m.Channel == bayeux.MetaConnect {
			n++
		}
	}
	return n
}

func (u *user) wasToldToHandshake() bool {
	return u.last(bayeux.MetaConnect).Error == string(bayeux.ErrorSessionUnknown)
}

func (r *reader) queued() int { return int(r.count("queue_messages")) }

func TestPushIsNegotiated(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		for _, c := range []struct {
			name      string
			change    func(*comet.Config)
			push, ack bayeux.RawJSON
		}{
			{"by default", func(*comet.Config) {}, "true", ""},
			{"without the ack extension", func(c *comet.Config) { c.AckExtension = false }, "", ""},
			{"if only connects deliver", func(c *comet.Config) { c.MetaConnectDeliverOnly = true }, "", "true"},
		} {
			reply := w.countingUser(w.comet(c.change), true).last(bayeux.MetaHandshake)
			w.equal(c.name, []any{reply.ExtField(bayeux.ExtSession).Field("push"), reply.ExtField("ack")}, []any{c.push, c.ack})
		}

		released := w.plainUser()
		released.at = w.comets[0]
		released.send(`{"channel":"/meta/handshake","ext":{"ack":true,"halley.session":{}}}`)
		released.readOne()
		reply := released.last(bayeux.MetaHandshake)
		w.equal("the released client", []any{reply.ExtField(bayeux.ExtSession).Field("push"), reply.ExtField("ack")}, []any{"", "true"})
	})
}

func TestPushNeedsFewAcknowledgements(t *testing.T) {
	for _, channel := range []string{"/plain", "/d/a"} {
		t.Run(channel, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				w := newWorld(t)
				r := w.comet(func(c *comet.Config) { c.MaxQueue = 500 })
				u := w.countingUser(r, true, channel)
				before := u.connectReplies()
				var want []int
				for range 250 {
					want = append(want, r.publish(channel, 1)...)
					w.settle()
					w.equal("the newest message", u.got[len(u.got)-1], w.sent)
				}
				w.equal("messages", u.got, want)
				w.equal("acknowledgements", u.connectReplies()-before, 2)
				w.pass(21 * time.Second)
				w.equal("kept after the next heartbeat", r.queued(), 0)
			})
		})
	}
}

func TestLargeMessagesAreAcknowledgedEarly(t *testing.T) {
	for name, c := range map[string]struct {
		maxQueueBytes int
		heldByOthers  int // bytes of messages, which count twice
	}{
		"for the session's limit": {16 * 25_000, 0},
		"for the comet's limit":   {4 << 20, 1<<19 - 25_000},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				w := newWorld(t)
				r := w.comet(func(cfg *comet.Config) {
					cfg.MaxQueueBytes = c.maxQueueBytes
					cfg.MaxTotalQueueBytes = 4 << 20
				})
				absent := w.countingUser(r, true)
				absent.leave()
				w.must(r.Session(absent.id).Deliver("/large", strings.Repeat("x", c.heldByOthers)))
				for range 40 {
					w.countingUser(r, true, "/plain")
				}
				channel, err := r.Channel("/plain")
				w.must(err)
				for _, kept := range []int{1, 2} {
					w.must(channel.Publish(nil, strings.Repeat("x", 10_000)))
					w.settle()
					w.equal("kept", r.queued(), 1+40*kept)
				}
				w.must(channel.Publish(nil, strings.Repeat("x", 10_000)))
				w.settle()
				if r.queued() >= 40*3 {
					w.Errorf("%d messages are kept", r.queued())
				}
			})
		})
	}
}

// Sessions that hold next to nothing are not asked for acknowledgements, however much the others hold.
func TestPushStaysCheapBesideALongQueue(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		r := w.comet(func(c *comet.Config) { c.MaxQueueBytes, c.MaxTotalQueueBytes = 100_000, 100_000 })
		absent, u := w.countingUser(r, true), w.countingUser(r, true, "/plain")
		absent.leave()
		w.must(r.Session(absent.id).Deliver("/large", strings.Repeat("x", 40_000)))
		before := u.connectReplies()
		want := r.publish("/plain", 5)
		w.settle()
		w.equal("messages and acknowledgements", []any{u.got, u.connectReplies() - before}, []any{want, 0})
	})
}

// The count in a connect is already old when it arrives, so the next acknowledgement can be due at once.
func TestPushAsksAgainAfterAnOldCount(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		r := w.comet(func(c *comet.Config) { c.MaxQueue = 500 })
		w.countingUser(r, true, "/plain")
		r.publish("/plain", 101)
		r.publish("/plain", 200)
		w.settle()
		w.equal("kept", r.queued(), 0)
	})
}

func TestPushGoesOnIfTheProgramWantsConnectsToDeliver(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		r := w.comet()
		u := w.countingUser(r, true, "/plain")
		r.Session(u.id).SetMetaConnectDeliverOnly(true)
		before := u.connectReplies()
		want := r.publish("/plain", 1)
		w.settle()
		w.equal("messages and acknowledgements", []any{u.got, u.connectReplies() - before}, []any{want, 0})
	})
}

func TestPushJoinsMessagesInFrames(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		r := w.comet(func(c *comet.Config) { c.WebSocketMessagesPerFrame = 3 })
		u := w.countingUser(r, true, "/plain")
		u.leave()
		want := r.publish("/plain", 6)
		u.reconnect(true)
		frames := 0
		for u.readOne() {
			frames++
		}
		w.equal("messages and frames", []any{u.got, frames}, []any{want, 2})
	})
}

func TestPushSendsLazyMessagesWithTheNextUrgentOne(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		r := w.comet(func(c *comet.Config) { c.LazyChannels = []string{"/lazy"} })
		u := w.countingUser(r, true, "/lazy", "/plain")
		want := r.publish("/lazy", 2)
		w.settle()
		w.equal("before the urgent message", u.got, []int{})
		want = append(want, r.publish("/plain", 1)...)
		w.settle()
		w.equal("messages", u.got, want)
	})
}

// The first connect leaves before the client has read past the handshake's reply, so its count lacks what follows that.
func TestCountingClientGetsAWelcomeOnce(t *testing.T) {
	overBoth(t, func(w *world, socket bool) {
		r := w.comet(func(c *comet.Config) { c.AllowMessageDeliveryDuringHandshake = true })
		r.AddSessionListener(comet.SessionListener{Added: func(s *comet.Session, _ *comet.Message) {
			if err := s.Deliver("/welcome", 7); err != nil {
				w.Error(err)
			}
		}})
		w.equal("messages", w.countingUser(r, socket).got, []int{7})
	})
}

// Connections break while messages are unread, and the client returns on either transport.
func TestCountingResumesExactly(t *testing.T) {
	t.Parallel()
	for seed := range uint64(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				w := newWorld(t)
				random := rand.New(rand.NewPCG(seed, 0))
				r := w.comet(func(c *comet.Config) {
					c.MaxQueue, c.WebSocketMessagesPerFrame = 400, 1+random.IntN(3)
					c.AllowMessageDeliveryDuringHandshake = seed%2 == 0
				})
				u := w.countingUser(r, true, "/plain", "/d/a")
				var plain []int
				for range 150 {
					switch random.IntN(6) {
					case 0:
						plain = append(plain, r.publish("/plain", 1+random.IntN(6))...)
					case 1:
						r.publish("/d/a", 1+random.IntN(6))
					case 2:
						u.reconnect(random.IntN(3) > 0)
					default:
						for range random.IntN(8) {
							u.readOne()
						}
					}
				}
				w.settle()
				w.checkPromise("at the end", true)
				w.equal("plain messages", slices.DeleteFunc(u.got, func(n int) bool { return !slices.Contains(plain, n) }), plain)
				w.equal("durable messages that came twice", u.doubles, 0)
			})
		})
	}
}

// A connect that was stuck in the network arrives after its client has gone on, and names an old count.
func TestDelayedConnectDuplicatesNothing(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		r := w.comet()
		u := w.countingUser(r, true, "/plain")
		want := r.publish("/plain", 5)
		w.settle()

		ghost := w.plainUser()
		ghost.at, ghost.id = r, u.id
		ghost.send(`{"channel":"/meta/connect","clientId":"%","ext":{"halley.received":0}}`)
		ghost.leave()

		want = append(want, r.publish("/plain", 2)...)
		u.reconnect(true)
		w.settle()
		w.equal("messages", u.got, want)
	})
}

func TestMessagesThatLookLikeRepliesAreCounted(t *testing.T) {
	overBoth(t, func(w *world, socket bool) {
		r := w.comet()
		_, err := r.HandleCall("answer", func(context.Context, *comet.Message) (any, error) { return -1, nil })
		w.must(err)
		u := w.countingUser(r, socket, "/plain", "/revoked")
		u.send(`{"channel":"/service/answer","clientId":"%","id":"7","data":{}}`)
		w.settle()
		r.Session(u.id).RemoveFrom("/revoked")
		want := append([]int{-1}, r.publish("/plain", 1)...)
		w.settle()

		u.dial(socket)
		u.send(fmt.Sprintf(`{"channel":"/meta/connect","clientId":"%%","advice":{"timeout":0},"ext":{"halley.received":%d}}`, u.received))
		w.settle()
		w.equal("messages", u.got, want)
		w.equal("the result, the revocation and the message", u.received, 3)
	})
}

func TestOnlyMessagesThatLookLikeRepliesAreMarked(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		r := w.comet()
		_, err := r.HandleCall("answer", func(context.Context, *comet.Message) (any, error) { return -1, nil })
		w.must(err)
		r.AddExtension(comet.Extension{Outgoing: func(_ *comet.Session, m *comet.Message) bool {
			m.SetExt("trace", "1")
			return true
		}})
		counting, other := w.countingUser(r, true), w.plainUser().join(r, true)
		for _, u := range []*user{counting, other} {
			u.send(`{"channel":"/service/answer","clientId":"%","id":"7","data":{}}`)
		}
		w.must(r.Session(counting.id).Deliver("/job", map[string]bool{"successful": true}))
		w.settle()
		// A call's result comes before or after the reply to its publish, which has no data.
		resultOf := func(u *user) bayeux.Message {
			i := slices.IndexFunc(u.all, func(m bayeux.Message) bool { return m.Channel == "/service/answer" && m.Data != "" })
			if i < 0 {
				w.Fatalf("got %v, want the result of the call", u.all)
			}
			return u.all[i]
		}
		w.equal("the ext of a result", resultOf(counting).Ext, `{"trace":1,"halley.counted":true}`)
		w.equal("that for a client that does not count", resultOf(other).Ext, `{"trace":1}`)
		w.equal("that of a message with the field in its data", counting.last("/job").Ext, `{"trace":1}`)
	})
}

func TestBurstBeyondTheQueueLimit(t *testing.T) {
	// burst writes three queues' worth to the socket before the client has read anything.
	burst := func(w *world, change func(*comet.Config)) (u *user, sent []int) {
		r := w.comet(func(c *comet.Config) { c.MaxQueue = 50 }, change)
		u = w.countingUser(r, true, "/plain")
		for range 15 {
			sent = append(sent, r.publish("/plain", 10)...)
			if r.queued() > 50 {
				w.Fatalf("%d messages are kept", r.queued())
			}
		}
		return u, sent
	}
	t.Run("keeps a session that reads", func(t *testing.T) {
		t.Parallel()
		testenv.Run(t, func(t *testing.T) {
			w := newWorld(t)
			u, sent := burst(w, func(*comet.Config) {})
			w.settle()
			u.reconnect(true)
			sent = append(sent, u.at.publish("/plain", 1)...)
			w.settle()
			w.equal("messages", u.got, sent)
		})
	})
	t.Run("ends a session that would resume with a hole", func(t *testing.T) {
		t.Parallel()
		testenv.Run(t, func(t *testing.T) {
			w := newWorld(t)
			u, _ := burst(w, func(*comet.Config) {})
			u.reconnect(false)
			w.settle()
			w.equal("messages, and the end of the session", []any{u.got, u.wasToldToHandshake()}, []any{[]int{}, true})
			w.equal("sessions that were cut", u.at.count("cuts_total"), 1)
		})
	})
	t.Run("ends a session without a connection, rather than drop a message", func(t *testing.T) {
		t.Parallel()
		testenv.Run(t, func(t *testing.T) {
			w := newWorld(t)
			u, _ := burst(w, func(c *comet.Config) { c.FullQueue = comet.FullQueueDrop })
			u.leave()
			u.at.publish("/plain", 20)
			w.equal("sessions", u.at.count("sessions"), 0)
			w.equal("sessions cut for lack of an acknowledgement", u.at.count("cuts_total", "unacked_messages"), 1)
		})
	})
	t.Run("keeps what a new socket has yet to ask for", func(t *testing.T) {
		t.Parallel()
		testenv.Run(t, func(t *testing.T) {
			w := newWorld(t)
			u, _ := burst(w, func(*comet.Config) {})
			u.dial(true)
			u.subscribe("/other")
			u.at.publish("/plain", 20)
			w.equal("sessions", u.at.count("sessions"), 0)
		})
	})
}

func TestBurstBeyondTheByteLimit(t *testing.T) {
	t.Parallel()
	const limit = 100_000
	// burst publishes more than the queue and the connection's buffer hold together.
	burst := func(w *world, r *reader) {
		channel, err := r.Channel("/plain")
		w.must(err)
		for range 60 {
			w.must(channel.Publish(nil, strings.Repeat("x", 10_000)))
			synctest.Wait()
			if kept := r.count("queue_bytes"); kept > limit {
				w.Fatalf("%v bytes are kept, want at most %d", kept, limit)
			}
		}
	}
	t.Run("keeps a session that reads", func(t *testing.T) {
		t.Parallel()
		testenv.Run(t, func(t *testing.T) {
			w := newWorld(t)
			r := w.comet(func(c *comet.Config) { c.MaxQueueBytes = limit })
			u := w.countingUser(r, true, "/plain")
			burst(w, r)
			w.settle()
			w.equal("messages and sessions", []any{u.received, r.count("sessions")}, []any{60, 1})
		})
	})
	t.Run("ends a session that does not read", func(t *testing.T) {
		t.Parallel()
		testenv.Run(t, func(t *testing.T) {
			w := newWorld(t)
			r := w.comet(func(c *comet.Config) { c.MaxQueueBytes = limit })
			u := w.countingUser(r, true, "/plain")
			u.leave()
			u.socket = u.openSocket()
			u.connect()
			burst(w, r)
			w.equal("sessions cut for their queue", u.at.count("cuts_total", "queue_bytes"), 1)
		})
	})
}

func TestBurstBeyondTheTotalLimitKeepsSessionsThatRead(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		const total = 256 << 10
		r := w.comet(func(c *comet.Config) { c.MaxQueueBytes, c.MaxTotalQueueBytes = total, total })
		users := []*user{w.countingUser(r, true, "/plain"), w.countingUser(r, true, "/plain"), w.countingUser(r, true, "/plain")}
		channel, err := r.Channel("/plain")
		w.must(err)
		for range 200 {
			w.must(channel.Publish(nil, strings.Repeat("x", 2000)))
			synctest.Wait()
			if kept := r.count("queue_bytes"); kept > 3*total/2 { // three queues share messages that count twice
				w.Fatalf("%v bytes are kept", kept)
			}
		}
		w.settle()
		for _, u := range users {
			w.equal("messages", u.received, 200)
		}
	})
}

// Catching up waits for acknowledgements, and must not wait for the heartbeat that would bring one.
func TestCountingClientCatchesUpWithoutDelay(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		r := w.comet()
		want := r.publish("/d/a", 900)
		u := w.countingUser(r, true, "/plain")
		want = append(r.publish("/plain", 300), want...)
		w.settle()
		u.tracker = nil
		before := u.connectReplies()
		u.subscribeWith("/d/a", `{"halley.resume":{"/d/a":{"seconds":600}}}`)
		w.settle()
		w.equal("messages", u.got, want)
		if acks := u.connectReplies() - before; acks > 3 {
			w.Errorf("%d acknowledgements, want at most 3", acks)
		}
	})
}

// A durable message that is larger than the window waits for an empty queue, and then for the store's next check.
func TestCountingClientGetsALargeDurableMessageBeforeTheHeartbeat(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		r := w.comet(func(c *comet.Config) { c.MaxQueueBytes = 100_000 })
		u := w.countingUser(r, true, "/d/a")
		r.publish("/d/a", 1)
		w.settle()
		channel, err := r.Channel("/d/a")
		w.must(err)
		w.must(channel.Publish(nil, strings.Repeat("x", 60_000)))
		w.pass(3 * time.Second)
		w.equal("messages", u.received, 2)
	})
}

func TestCountingClientIsNotToldPositionsThatItHasNamed(t *testing.T) {
	overBoth(t, func(w *world, socket bool) {
		r := w.comet()
		u := w.countingUser(r, socket, "/d/a")
		r.publish("/d/a", 3)
		w.pass(45 * time.Second)
		w.equal("the ext of a heartbeat", u.last(bayeux.MetaConnect).Ext, "")
	})
}

func TestDrainOfACountingClient(t *testing.T) {
	// drain reports through the result whether Drain has returned.
	drain := func(w *world, r *reader) (isDone func() bool) {
		done := make(chan struct{})
		ctx, cancel := context.WithCancel(w.Context())
		w.Cleanup(func() { cancel(); <-done })
		go func() { r.Drain(ctx); close(done) }()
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
	t.Run("keeps little for those that it still serves", func(t *testing.T) {
		t.Parallel()
		testenv.Run(t, func(t *testing.T) {
			w := newWorld(t)
			r := w.comet(func(c *comet.Config) { c.DrainRate = 1 })
			for range 10 {
				w.countingUser(r, true, "/plain")
			}
			channel, err := r.Channel("/plain")
			w.must(err)
			publish := func() {
				w.must(channel.Publish(nil, strings.Repeat("x", 5000)))
				w.settle()
			}
			publish()
			w.equal("kept before the drain", r.queued(), 10)
			isDone := drain(w, r)
			w.settle()
			publish()
			w.equal("kept during the drain, and its end", []any{r.queued(), isDone()}, []any{0, false})
		})
	})
	t.Run("waits for a client whose socket is silent", func(t *testing.T) {
		overBoth(t, func(w *world, returnsOnSocket bool) {
			r := w.comet()
			u := w.countingUser(r, true, "/plain")
			w.pass(3 * time.Second)
			want := r.publish("/plain", 5)
			isDone := drain(w, r)
			time.Sleep(5 * time.Second)
			w.equal("drained while silent", isDone(), false)
			u.reconnect(returnsOnSocket)
			w.pass(time.Second)
			w.equal("messages, and the end of the drain", []any{u.got, isDone()}, []any{want, true})
		})
	})
	t.Run("waits again if the client's next connection is silent too", func(t *testing.T) {
		overBoth(t, func(w *world, returnsOnSocket bool) {
			r := w.comet()
			u := w.countingUser(r, true, "/plain")
			w.pass(3 * time.Second)
			want := r.publish("/plain", 5)
			isDone := drain(w, r)
			u.reconnect(returnsOnSocket)
			time.Sleep(5 * time.Second)
			w.equal("drained while silent", isDone(), false)
			u.reconnect(true)
			w.pass(time.Second)
			w.equal("messages, and the end of the drain", []any{u.got, isDone()}, []any{want, true})
		})
	})
	t.Run("does not trust a new socket for an acknowledgement on the old one", func(t *testing.T) {
		t.Parallel()
		testenv.Run(t, func(t *testing.T) {
			w := newWorld(t)
			r := w.comet()
			u := w.countingUser(r, true, "/plain")
			w.pass(3 * time.Second)
			want := r.publish("/plain", 1)
			isDone := drain(w, r)
			w.settle()
			want = append(want, r.publish("/plain", 1)...)
			u.dial(true)
			u.subscribe("/other")
			time.Sleep(time.Second)
			w.equal("drained before a connect", isDone(), false)
			u.connect()
			w.pass(time.Second)
			w.equal("messages, and the end of the drain", []any{u.got, isDone()}, []any{want, true})
		})
	})
	t.Run("does not wait for a pause in the traffic", func(t *testing.T) {
		t.Parallel()
		testenv.Run(t, func(t *testing.T) {
			w := newWorld(t)
			r := w.comet()
			u := w.countingUser(r, true, "/plain")
			w.pass(3 * time.Second)
			want := r.publish("/plain", 1)
			isDone := drain(w, r)
			for i := 0; !isDone(); i++ {
				if i == 20 {
					w.Fatal("the drain does not end")
				}
				w.settle()
				if r.Session(u.id) != nil && len(r.Session(u.id).Subscriptions()) > 0 {
					want = append(want, r.publish("/plain", 1)...) // it is unacknowledged whenever Drain looks
				}
				time.Sleep(25 * time.Millisecond)
			}
			w.settle()
			w.equal("messages", u.got, want)
		})
	})
}

func TestLifetimeOfHalleysClient(t *testing.T) {
	overBoth(t, func(w *world, socket bool) {
		byDefault := func(c *comet.Config) { c.MaxInterval = comet.DefaultConfig().MaxInterval }
		for _, c := range []struct {
			name     string
			change   func(*comet.Config)
			isHalley bool
			lifetime time.Duration
		}{
			{"by default", byDefault, true, 45 * time.Second},
			{"of another client", byDefault, false, 10 * time.Second},
			{"without push", func(c *comet.Config) { byDefault(c); c.AckExtension = false }, true, 45 * time.Second},
			{"with a shorter MaxInterval", func(c *comet.Config) { c.MaxInterval = 5 * time.Second }, true, 5 * time.Second},
			{"with a longer MaxInterval", func(c *comet.Config) { c.MaxInterval = 20 * time.Second }, true, 20 * time.Second},
			{"without HalleyMaxInterval", func(c *comet.Config) { byDefault(c); c.HalleyMaxInterval = 0 }, true, 10 * time.Second},
		} {
			r, u := w.comet(c.change), w.user()
			u.counts = c.isHalley
			u.join(r, socket, "/plain")
			w.settle()
			r.publish("/plain", 1) // answers a poll, and the client never connects again
			u.leave()
			time.Sleep(c.lifetime - time.Second)
			w.equal(c.name+": sessions before the end", r.count("sessions"), 1)
			time.Sleep(3 * time.Second)
			w.equal(c.name+": sessions after the end", r.count("sessions"), 0)
		}
	})
}
