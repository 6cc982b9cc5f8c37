package node_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestFramesThatWaitBehindSubscribesAreRepliedToInTime(t *testing.T) {
	for name, sizes := range map[string][]int{"one is left over": {40, 1}, "batches": {20, 20, 20}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				a := newSlowApplication(t, 2*time.Second)
				ann := a.login(hello)
				conn, response, err := (&websocket.Dialer{NetDialContext: a.browser.DialContext}).Dial("ws://"+a.host+"/cometd", nil)
				if err != nil {
					t.Fatal(err)
				}
				defer response.Body.Close()
				defer conn.Close()
				var frames []byte
				want := 0
				for i, size := range sizes {
					want += size
					text := strings.ReplaceAll(ann.subscribeRooms(size), "/rooms/", fmt.Sprintf("/rooms/%d-", i))
					frames = wsframe.AppendMasked(frames, wsframe.Fin|wsframe.OpText, 1, []byte("["+text+"]"))
				}
				conn.SetReadDeadline(time.Now().Add(10 * time.Second))
				conn.NetConn().Write(frames)
				for got := 0; got < want; {
					_, text, err := conn.ReadMessage()
					if err != nil {
						t.Fatalf("%d subscribes were confirmed before %v, want %d within 10 s", got, err, want)
					}
					got += strings.Count(string(text), succeeded)
				}
			})
		})
	}
}

func TestDelayedSubscribeKeepsWhatAnExtensionHasChanged(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newSlowApplication(t, 2*time.Second)
		ann := a.login(hello)
		a.node.Server().AddExtension(comet.Extension{Incoming: func(m *comet.Message) bool {
			m.Ext = m.Ext.With("role", bayeux.String("guest"))
			return true
		}})
		rooms, err := a.node.Server().Channel("/rooms/*")
		if err != nil {
			t.Fatal(err)
		}
		rooms.AddAuthorizer(func(op comet.Operation, _ string, _ *comet.Session, m *comet.Message) comet.Verdict {
			if op == comet.OperationSubscribe && m.ExtField("role").Text() != "admin" {
				return comet.Refuse("guest")
			}
			return comet.Grant()
		})
		a.post(strings.ReplaceAll(ann.subscribeRooms(40), "{", `{"ext":{"role":"admin"},`))
		a.pollFor(ann, time.Minute)
		a.countsSubscriptions(ann, 0)
	})
}

func TestGoClientRepeatsConcurrentSubscribes(t *testing.T) {
	for name, c := range map[string]struct{ calls, each int }{"single": {60, 1}, "arrays": {10, 10}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				a := newSlowApplication(t, 2*time.Second)
				cfg := client.DefaultConfig("http://" + a.host + "/cometd")
				cfg.Dial = a.browser.DialContext
				cfg.Transports = []client.Transport{client.WebSocket}
				cfg.Durable = true
				ann, err := client.New(cfg)
				if err != nil {
					t.Fatal(err)
				}
				ended := make(chan error)
				go func() { ended <- ann.Run(t.Context()) }()
				t.Cleanup(func() { <-ended })
				time.Sleep(time.Second)
				first := visit(ann.ClientID())
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
				defer cancel()
				var all sync.WaitGroup
				for i := range c.calls {
					var rooms []string
					for j := range c.each {
						rooms = append(rooms, fmt.Sprintf("/rooms/%d-%d", i, j))
					}
					all.Go(func() {
						if err := ann.Subscribe(ctx, rooms...); err != nil && !t.Failed() {
							t.Errorf("a subscribe failed with %v, want success", err)
						}
					})
				}
				all.Wait()
				a.countsSubscriptions(first, c.calls*c.each)
			})
		})
	}
}
