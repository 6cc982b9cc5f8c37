package balancer

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// burstServer answers a connect with a burst of messages, and reports disconnects.
func burstServer(messages int, disconnects chan<- string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		conn, err := upgrader.Upgrade(w, r, nil)
		if err != nil {
			return
		}
		defer conn.Close()
		for {
			var got []struct{ Channel, ClientID string }
			if conn.ReadJSON(&got) != nil {
				return
			}
			switch got[0].Channel {
			case "/meta/disconnect":
				disconnects <- got[0].ClientID
			case "/meta/connect":
				for range messages {
					conn.WriteMessage(websocket.TextMessage, fmt.Appendf(nil, `[{"channel":"/a","data":%q}]`, strings.Repeat("x", 2000)))
				}
			}
		}
	}
}

func TestStopLeavesNoSilentGap(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		messages           int
		ext, cookie        string
		catchesUp, mustEnd bool
	}{
		"slow":              {messages: 10, catchesUp: true},
		"slow, far behind":  {messages: 5000, catchesUp: true},
		"stuck":             {messages: 10, mustEnd: true},
		"stuck, far behind": {messages: 5000, mustEnd: true},
		"stuck, opaque":     {messages: 10, cookie: strings.Repeat("x", maxUpgrade), mustEnd: true},
		"acknowledging":     {messages: 10, ext: `"ack":1`},
		"counting":          {messages: 10, ext: `"halley.received":1`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				cfg := quickConfig()
				cfg.Limits.WriteTimeout = time.Minute
				cfg.StopTime = 200 * time.Millisecond
				if c.catchesUp {
					cfg.StopTime = time.Minute
				}
				disconnects := make(chan string, 2)
				b := startWithComets(t, cfg, newFakeComet(t, "a", burstServer(c.messages, disconnects)))
				conn := b.dial("/cometd", "Cookie", "sso="+c.cookie)
				defer conn.Close()
				conn.WriteMessage(websocket.TextMessage, []byte(`[{"id":"1","channel":"/meta/connect","clientId":"slow","ext":{`+c.ext+`}}]`))
				if _, _, err := conn.ReadMessage(); err != nil {
					t.Fatal(err)
				}
				var stopping sync.WaitGroup
				stopping.Go(b.stop)
				if c.catchesUp {
					catchUpLate(t, conn, c.messages-1)
				}
				stopping.Wait()
				if hasEnded := len(disconnects) == 1 && <-disconnects == "slow"; hasEnded != c.mustEnd {
					t.Errorf("the session was ended: %t, want %t", hasEnded, c.mustEnd)
				}
			})
		})
	}
}

// catchUpLate publishes for longer than an ordinary close takes, and only then reads. It answers the close frame, but
// leaves the connection open.
func catchUpLate(t *testing.T, conn *websocket.Conn, want int) {
	t.Helper()
	for range 9 {
		time.Sleep(500 * time.Millisecond)
		if err := conn.WriteMessage(websocket.TextMessage, []byte(publishBody("2", "slow"))); err != nil {
			t.Fatalf("the balancer has not waited: %v", err)
		}
	}
	got := 0
	_, text, err := conn.ReadMessage()
	for ; err == nil; _, text, err = conn.ReadMessage() {
		if strings.Contains(string(text), "xxx") {
			got++
		}
	}
	if got != want || !websocket.IsCloseError(err, websocket.CloseGoingAway) {
		t.Errorf("got %d messages and %v, want %d and the code 1001", got, err, want)
	}
}
