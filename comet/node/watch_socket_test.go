package node_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// dialAsProgram opens a WebSocket with only these headers.
func (a *application) dialAsProgram(header http.Header) socket {
	a.t.Helper()
	conn, answer, err := (&websocket.Dialer{NetDialContext: a.browser.DialContext}).Dial("ws://"+a.host+"/cometd", header)
	if err != nil {
		a.t.Fatal(err)
	}
	answer.Body.Close()
	a.t.Cleanup(func() { conn.Close() })
	return socket{conn, a.t}
}

func TestWatcherOnAWebSocketNeedsTheTokenAndNoBrowser(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplicationWithAPI(t)
		a.dialAsProgram(operatorHeader()).say(watchHandshake, `"halley.watch":true`)

		watcher := a.watch()
		bearer := operatorHeader()["Authorization"]
		for name, header := range map[string]http.Header{
			"no token":       {},
			"a wrong token":  {"Authorization": {"Bearer " + strings.ToUpper(operatorToken)}},
			"a user's token": {"Authorization": {"Bearer " + tokenOf("ann", "staff", time.Hour)}},
			"an Origin":      {"Authorization": bearer, "Origin": {"http://" + a.host}},
			"Sec-Fetch-Site": {"Authorization": bearer, "Sec-Fetch-Site": {"same-origin"}},
		} {
			a.t.Logf("an upgrade with %s", name)
			a.dialAsProgram(header).say(watchHandshake, "403:api_token:")
			a.dialAsProgram(header).say(watcher.subscribe("/staff"), "402:")
		}
	})
}
