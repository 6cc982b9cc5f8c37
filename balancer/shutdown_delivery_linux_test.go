package balancer

import (
	"sync"
	"testing"
	"time"

	"github.com/fasthttp/websocket"
)

func TestStopEndsADetachedSessionOnlyIfItLacksMessages(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	plainOnly(t, "the harness relays the bytes, and acknowledges them for the client")
	const moreThanAWindow = 100
	reset := func(conn *websocket.Conn) { resetConn(conn.NetConn()) }
	sendClose := func(conn *websocket.Conn) { conn.WriteMessage(websocket.CloseMessage, nil) }
	for name, c := range map[string]struct {
		messages int
		leave    func(*websocket.Conn)
	}{
		"reset":         {0, reset},
		"close":         {0, sendClose},
		"reset, behind": {moreThanAWindow, reset},
		"close, behind": {moreThanAWindow, sendClose},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			scene := &burstScene{messages: c.messages, stopTime: time.Minute}
			b, conn := scene.start(t)
			conn.WriteMessage(websocket.TextMessage, []byte(`[{"channel":"/release"}]`))
			b.until("the WebSocket has no comet", func() bool { return b.tunnels.Len() == 0 && b.fast.len() == 1 })
			var stopping sync.WaitGroup
			stopping.Go(b.stop)
			<-b.stopping
			c.leave(conn)
			stopping.Wait()
			scene.expectEnded(t, c.messages > 0)
		})
	}
}
