package node_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func (a *application) openSocket() *websocket.Conn {
	conn, response, err := (&websocket.Dialer{NetDialContext: a.browser.DialContext}).Dial("ws://"+a.host+"/cometd", nil)
	if err != nil {
		a.t.Fatal(err)
	}
	response.Body.Close()
	a.t.Cleanup(func() { conn.Close() })
	return conn
}

func TestSubscribeIsRepliedToInTimeWhateverIsAheadOfIt(t *testing.T) {
	for name, ahead := range map[string]func(visit) string{
		"subscribes": func(v visit) string { return v.subscribe("/rooms/first") },
		"publishes":  func(v visit) string { return v.publish("/rooms/other") },
		"both":       func(v visit) string { return v.publish("/forbidden") + "," + v.subscribe("/rooms/first") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				a := newSlowApplication(t, 2900*time.Millisecond)
				ann := a.login(hello)
				conn := a.openSocket()
				for _, frame := range []string{ann.subscribe("/rooms/lobby"), ahead(ann), ahead(ann), ann.subscribeRooms(20)} {
					time.Sleep(300 * time.Millisecond)
					conn.WriteMessage(websocket.TextMessage, []byte("["+frame+"]"))
				}
				conn.SetReadDeadline(time.Now().Add(7 * time.Second))
				for isReply := false; !isReply; {
					_, text, err := conn.ReadMessage()
					if err != nil {
						t.Fatalf("got %v, want the reply within 7 s", err)
					}
					isReply = strings.Count(string(text), succeeded) == 20
				}
				if got := a.logged.FilterMessage("backend request failed").All(); len(got) > 0 {
					t.Errorf("the log has %v, want no blame for a backend that has not failed", got)
				}
			})
		})
	}
}

func TestClientThatAwaitsEachReplyIsNotConfirmedEarly(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newSlowApplication(t, time.Second)
		ann := a.login(hello)
		conn := a.openSocket()
		for i := range 15 {
			conn.WriteMessage(websocket.TextMessage, []byte(ann.subscribe(fmt.Sprint("/rooms/", i))))
			conn.ReadMessage()
			a.countsSubscriptions(ann, i+1)
		}
	})
}
