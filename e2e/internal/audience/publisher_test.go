//go:build e2e

package audience

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const staysOpen = 0

// failFirstPublish serves a client that spends its time between two connects. It refuses the first publish, or closes the
// WebSocket at it.
func failFirstPublish(closeCode int) http.HandlerFunc {
	var publishes atomic.Int64
	return func(w http.ResponseWriter, r *http.Request) {
		socket, err := new(websocket.Upgrader).Upgrade(w, r, nil)
		if err != nil {
			return
		}
		defer socket.Close()
		var batch []struct{ ID, Channel string }
		for err == nil && socket.ReadJSON(&batch) == nil {
			m := batch[0]
			fails := m.Channel == roomName(0) && publishes.Add(1) == 1
			if fails && closeCode != staysOpen {
				err = socket.WriteMessage(websocket.CloseMessage, websocket.FormatCloseMessage(closeCode, ""))
				continue
			}
			advice := "{}"
			if m.Channel == bayeux.MetaConnect {
				advice = `{"interval":500}`
			}
			const reply = `[{"id":%q,"channel":%q,"clientId":"a","successful":%t,"advice":%s}]`
			err = socket.WriteMessage(websocket.TextMessage, fmt.Appendf(nil, reply, m.ID, m.Channel, !fails, advice))
		}
	}
}

func TestOnlyAStoppingBalancerExcusesAFailedPublish(t *testing.T) {
	t.Parallel()
	for code, want := range map[int]bool{websocket.CloseGoingAway: true, websocket.CloseInternalServerErr: false, staysOpen: false} {
		t.Run(fmt.Sprint("close code ", code), func(t *testing.T) {
			t.Parallel()
			server := httptest.NewServer(failFirstPublish(code))
			t.Cleanup(server.Close)
			u := newUser(t, Config{URL: server.URL, Rooms: 1, Dial: new(net.Dialer).DialContext}, 0, client.WebSocket)
			var running sync.WaitGroup
			t.Cleanup(running.Wait)
			running.Go(func() { _ = u.Run(t.Context()) }) // It ends with the test.
			testenv.Until(t, proc.Patience, "the user has subscribed", u.isSubscribed.Load)

			p := &publisher{room: u.room, publish: u.Publish, socket: u}
			p.start(t, 200*time.Millisecond, nil)
			p.finish(t.Context())
			if isExcused := len(p.failures) == 0; isExcused != want || slices.Contains(p.Series().Confirmed, 1) {
				t.Errorf("excused: %t, want %t; %v were confirmed, with the failures %v", isExcused, want, p.Series().Confirmed, p.failures)
			}
		})
	}
}
