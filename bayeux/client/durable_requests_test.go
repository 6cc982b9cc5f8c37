package client_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/bayeux/resume"
)

type tappedConn struct {
	net.Conn
	r *reader
}

func (c tappedConn) Write(b []byte) (int, error) {
	if c.r.loseRequest.Swap(false) {
		return len(b), c.Close()
	}
	return c.Conn.Write(b)
}

func (c tappedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 && c.r.loseReply.Swap(false) {
		c.Close()
		return 0, net.ErrClosed
	}
	return n, err
}

// application is a reader that does its own subscribing.
func (s *stage) application(onHandshake func(*reader), change ...func(*reader, *client.Config)) *reader {
	r := new(reader)
	return s.setUp(r, "", func(c *client.Config) {
		c.OnHandshake = func(client.Reply) { onHandshake(r) }
		c.OnMessage = func(m *bayeux.Message) { r.told = append(r.told, string(m.Data)) }
		for _, f := range change {
			f(r, c)
		}
	})
}

func TestDurableLostSubscribeLeavesNobodyDeaf(t *testing.T) {
	onStage(t, func(s *stage) {
		r := s.run(s.application(func(r *reader) {
			r.loseRequest.Store(r.Stats().Handshakes == 2)
			r.loseReply.Store(r.Stats().Handshakes == 3)
			r.Subscribe(r.ctx, "/d/x")
		}))
		s.replaceComet()
		want := s.publish("/d/x", 2)
		s.settle()
		s.equal("messages and sessions", []any{r.told, r.Stats().Handshakes}, []any{want, 4})
	})
}

func TestDurableRefusalKeepsTheSession(t *testing.T) {
	onStage(t, func(s *stage) {
		var err error
		r := s.run(s.application(func(r *reader) { err = r.Subscribe(r.ctx, "/meta/connect") }))
		s.equal("refused, and sessions", []any{err != nil, r.Stats().Handshakes}, []any{true, 1})
	})
}

func TestDurableLostUnsubscribeCannotUndoASubscribe(t *testing.T) {
	onStage(t, func(s *stage) {
		r := s.run(s.reader("/d/x"))
		r.loseRequest.Store(true)
		r.Unsubscribe(r.ctx, "/d/x")
		s.settle()
		s.equal("sessions", r.Stats().Handshakes, 1)
		s.must(r.Subscribe(r.ctx, "/d/x"))
		want := s.publish("/d/x", 2)
		s.settle()
		s.equal("messages and sessions", []any{r.told, r.Stats().Handshakes}, []any{want, 2})
	})
}

func TestDurablePublishIsNotRepeated(t *testing.T) {
	onStage(t, func(s *stage) {
		r, publisher := s.run(s.reader("/d/x")), s.run(s.reader("/d/other"))
		publisher.loseReply.Store(true)
		err := publisher.Publish(r.ctx, "/d/x", "7")
		s.settle()
		s.equal("failed, and messages", []any{err != nil, r.told}, "[true [7]]")
	})
}

func TestDurablePositionsDoNotOverfillABatch(t *testing.T) {
	// The names are few and long, since the cost of catching up grows much faster than their number.
	var names []string
	var each []client.Request
	for i := range 48 {
		names = append(names, fmt.Sprintf("/d/%01000d", i))
		each = append(each, client.SubscribeRequest(names[i]))
	}
	for name, batch := range map[string][]client.Request{"many messages": each[:45], "one": {client.SubscribeRequest(names...)}} {
		t.Run(name, func(t *testing.T) {
			onStage(t, func(s *stage) {
				var replies []client.Reply
				r := s.run(s.application(func(r *reader) { replies, _ = r.Batch(r.ctx, batch) }))
				s.replaceComet()
				want := slices.Concat(s.publish(names[0], 1), s.publish(names[44], 1))
				s.settle()
				slices.Sort(r.told)
				s.equal("messages and replies", []any{r.told, len(replies)}, []any{want, len(batch)})
				for i, reply := range replies {
					got, _ := reply.Subscription.Strings()
					s.equal("subscriptions", got, batch[i].Subscription)
					s.equal("has a mark", reply.ExtField(resume.Ext).Field(got[0]) != "", true)
				}
			})
		})
	}
}

func TestDurablePositionInARequest(t *testing.T) {
	onStage(t, func(s *stage) {
		request := client.SubscribeRequest("/d/x")
		request.Ext = bayeux.RawJSON(fmt.Sprintf(`{"halley.resume":{"/d/x":{"position":%d}}}`, s.run(s.reader("/d/x")).Position("/d/x")))
		want := s.publish("/d/x", 2)
		r := s.run(s.application(func(r *reader) { r.Batch(r.ctx, []client.Request{request}) }))
		s.replaceComet()
		want = append(want, s.publish("/d/x", 1)...)
		s.settle()
		s.equal("messages", r.told, want)
	})
}

func TestDurablePositionForARunningSubscription(t *testing.T) {
	onStage(t, func(s *stage) {
		r := s.run(s.reader("/d/x"))
		start := r.Position("/d/x")
		s.publish("/d/x", 1)
		r.ResumeAfter("/d/x", start)
		s.publish("/d/x", 1)
		s.equal("refused", errors.Is(r.Subscribe(r.ctx, "/d/x"), client.ErrSubscribed), true)
		s.must(r.Unsubscribe(r.ctx, "/d/x"))
		s.must(r.Subscribe(r.ctx, "/d/x"))
		s.settle()
		s.equal("messages", r.told, "[1 2 1 2]")
	})
}

func TestDurableUnsubscribeUndoneAtOnce(t *testing.T) {
	onStage(t, func(s *stage) {
		r := s.run(s.reader("/d/x"))
		s.publish("/d/x", 2)
		before := r.Places()
		_, err := r.Batch(r.ctx, []client.Request{client.UnsubscribeRequest("/d/x"), client.SubscribeRequest("/d/x")})
		s.must(err)
		s.settle()
		s.equal("places", r.Places(), before)
	})
}

func TestDurableUnsubscribeWhileDisconnected(t *testing.T) {
	onStage(t, func(s *stage) {
		proceed := make(chan struct{})
		r := s.run(s.application(func(*reader) {}, func(r *reader, c *client.Config) {
			c.OnConnect = func() { r.Subscribe(r.ctx, "/d/x") }
			c.OnBreak = func(error) {
				<-proceed
				r.Unsubscribe(r.ctx, "/d/x")
				<-proceed
			}
		}))
		s.cut()
		s.settle() // the connection is back, so the unsubscribe succeeds
		proceed <- struct{}{}
		synctest.Wait()
		want := s.publish("/d/x", 2)
		close(proceed)
		s.settle()
		s.equal("messages", r.told, want)
	})
}

func TestDurableOverlapInAnotherProcess(t *testing.T) {
	onStage(t, func(s *stage) {
		first := s.run(s.application(func(r *reader) { r.Subscribe(r.ctx, "/d/x", "/d/*") }))
		s.publish("/d/x", 3)
		first.stop()
		s.settle()
		want := s.publish("/d/x", 2)
		for _, names := range [][]string{{"/d/*", "/d/x"}, {"/d/x", "/d/*"}} {
			second := s.application(func(r *reader) { r.Subscribe(r.ctx, names[0]) })
			second.ResumeFrom(first.Places())
			s.run(second)
			s.must(second.Subscribe(second.ctx, names[1]))
			s.settle()
			s.equal("messages", second.told, want)
		}
	})
}

// An application subscribes from an expired position, and unsubscribes and subscribes again before the first reply has come.
func TestDurableGapIsToldOnceAcrossARemount(t *testing.T) {
	for _, givesUp := range []bool{false, true} {
		t.Run(fmt.Sprint("the first call is cancelled: ", givesUp), func(t *testing.T) {
			onStage(t, func(s *stage) {
				const latency = 100 * time.Millisecond
				s.publish("/d/x", 5)
				s.log.Expire(1)
				s.network.SetLatency(latency)
				s.replaceComet()
				r := s.run(s.application(func(*reader) {}))
				r.ResumeAfter("/d/x", 1)
				mounted, unmount := context.WithCancel(r.ctx)
				defer unmount()
				go r.Subscribe(mounted, "/d/x")
				for !slices.Contains(s.server.Interests(), "/d/x") {
					time.Sleep(latency / 10) // until the reply is on its way
				}
				if givesUp {
					unmount()
				}
				go r.Unsubscribe(r.ctx, "/d/x")
				synctest.Wait()
				go r.Subscribe(r.ctx, "/d/x")
				want := []string{fmt.Sprint(resume.Gap{Subscription: "/d/x", Reason: resume.Expired})}
				for range 20 {
					want = append(want, s.publish("/d/x", 1)...)
					time.Sleep(latency / 2)
				}
				s.settle()
				s.equal("gaps and messages", r.told, want)
			})
		})
	}
}

// A subscribe that waits for its turn is not overtaken by the unsubscribe that follows it.
func TestDurableRequestsOfOneNameKeepTheirOrder(t *testing.T) {
	onStage(t, func(s *stage) {
		s.network.SetLatency(100 * time.Millisecond)
		r := s.run(s.application(func(*reader) {}))
		for _, request := range []func(context.Context, ...string) error{r.Subscribe, r.Unsubscribe, r.Subscribe, r.Unsubscribe} {
			go request(r.ctx, "/d/x")
			synctest.Wait()
		}
		s.settle()
		s.publish("/d/x", 1)
		s.settle()
		s.equal("messages and position", []any{r.told, r.Position("/d/x")}, "[[] 0]")
	})
}

func TestDurableRequestsThatWaitAreBounded(t *testing.T) {
	onStage(t, func(s *stage) {
		s.network.SetLatency(100 * time.Millisecond)
		r := s.run(s.application(func(*reader) {}, func(_ *reader, c *client.Config) { c.MaxInFlight = 2 }))
		for range 2 {
			go r.Subscribe(r.ctx, "/d/x")
		}
		synctest.Wait()
		s.equal("a third request", r.Subscribe(r.ctx, "/d/x"), client.ErrBusy)
		s.settle()
		s.must(r.Subscribe(r.ctx, "/d/x"))
	})
}

// A subscribe that is cancelled while it waits for its turn is never sent.
func TestDurableRequestThatIsCancelledBeforeItsTurn(t *testing.T) {
	onStage(t, func(s *stage) {
		s.network.SetLatency(100 * time.Millisecond)
		r := s.run(s.application(func(*reader) {}))
		s.must(r.Subscribe(r.ctx, "/d/x"))
		go r.Unsubscribe(r.ctx, "/d/x")
		synctest.Wait()
		ctx, cancel := context.WithTimeout(r.ctx, time.Millisecond)
		defer cancel()
		err := r.Subscribe(ctx, "/d/x")
		s.settle()
		s.equal("error and subscribed", []any{err, slices.Contains(s.server.Interests(), "/d/x")}, []any{context.DeadlineExceeded, false})
	})
}

// A position that is given while an earlier subscribe is on its way is not overwritten by the reply to that one.
func TestDurablePositionForASubscriptionThatIsOnItsWay(t *testing.T) {
	onStage(t, func(s *stage) {
		start := s.run(s.reader("/d/x")).Position("/d/x")
		want := s.publish("/d/x", 2)
		s.network.SetLatency(100 * time.Millisecond)
		r := s.run(s.application(func(*reader) {}))
		go r.Subscribe(r.ctx, "/d/x")
		synctest.Wait()
		r.ResumeAfter("/d/x", start)
		s.settle()
		s.must(r.Unsubscribe(r.ctx, "/d/x"))
		s.must(r.Subscribe(r.ctx, "/d/x"))
		s.settle()
		s.equal("messages", r.told, want)
	})
}

// A request that comes after the first reply does not overtake those that still wait for their turn.
func TestDurableRequestWaitsForTheLatestTurn(t *testing.T) {
	onStage(t, func(s *stage) {
		const latency = 100 * time.Millisecond
		s.network.SetLatency(latency)
		r := s.run(s.application(func(*reader) {}))
		answered := make(chan error, 1)
		go func() { answered <- r.Subscribe(r.ctx, "/d/x") }()
		for _, request := range []func(context.Context, ...string) error{r.Unsubscribe, r.Subscribe} {
			synctest.Wait()
			go request(r.ctx, "/d/x")
		}
		s.must(<-answered)
		s.must(r.Unsubscribe(r.ctx, "/d/x"))
		s.settle()
		s.equal("subscribed", slices.Contains(s.server.Interests(), "/d/x"), false)
	})
}
