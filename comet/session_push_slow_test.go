package comet_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// A client on a slow network acknowledges all the time, but only what it got long ago.
func TestDrainWaitsForASlowCountingClient(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		r := w.comet()
		u := w.countingUser(r, true, "/plain")
		w.pass(3 * time.Second)
		u.leave()
		conn, resp, err := (&websocket.Dialer{NetDialContext: u.host.DialContext}).Dial("ws://"+r.host.Addr(80)+"/cometd", nil)
		w.must(err)
		resp.Body.Close()
		u.socket = conn
		u.connect()

		channel, err := r.Channel("/plain")
		w.must(err)
		queued := 0
		publish := func(n int) {
			for ; n > 0 && len(r.Session(u.id).Subscriptions()) > 0; n-- {
				w.must(channel.Publish(nil, strings.Repeat("x", 2000)))
				queued++
				synctest.Wait()
			}
		}
		publish(300)
		ctx, cancel := context.WithCancel(w.Context())
		done := make(chan struct{})
		go func() { r.Drain(ctx); close(done) }()
		defer func() { cancel(); <-done }()

		for reads := 0; ; reads++ {
			_, frame, err := conn.ReadMessage()
			if err != nil {
				w.equal("messages", u.received, queued)
				w.equal("told to move", websocket.IsCloseError(err, websocket.CloseServiceRestart), true)
				return
			}
			u.arrive(u.connection, frame)
			u.readOne()
			if reads < 500 {
				publish(1)
			}
			time.Sleep(50 * time.Millisecond)
		}
	})
}

// The notice waits for the next connect, and by then the client has subscribed again.
func TestCountingClientGetsNoOutdatedRevocation(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		w := newWorld(t)
		r := w.comet()
		u := w.countingUser(r, false, "/plain")
		want := r.publish("/plain", 1) // answers the poll
		u.leave()
		r.Session(u.id).RemoveFrom("/plain")
		u.subscribe("/plain")
		w.settle()
		want = append(want, r.publish("/plain", 1)...)
		u.connect()
		w.settle()
		w.equal("the notice", u.last(bayeux.MetaUnsubscribe).Raw, "")
		w.equal("messages", u.got, want)
	})
}
