package balancer

import (
	"bufio"
	"io"
	"net"
	"testing"

	"golang.org/x/time/rate"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func wantClose(t *testing.T, conn net.Conn, request string, want bool) {
	t.Helper()
	io.WriteString(conn, request)
	if response, _ := httpAnswer(t, bufio.NewReader(conn)); response.Close != want {
		t.Errorf("the response to %q closes its connection: %t, want %t", request, response.Close, want)
	}
}

func TestResponsesCloseOnceStopIsAnnounced(t *testing.T) {
	t.Parallel()
	for name, request := range map[string]string{
		"application": browserRequest,
		"poll":        rawRequest(connectBody("1", "session")),
		"publish":     rawRequest(publishBody("1", "session")),
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				b := startWithComets(t, quickConfig(), newFakeComet(t, "a", answerOK))
				conn := b.connection()
				wantClose(t, conn, request, false)
				b.AnnounceStop()
				wantClose(t, conn, request, true)
				isClosedByPeer(t, conn)
				wantClose(t, b.connection(), request, true)

				b.stopNotice.Store(&stopNotice{tlsPollCloses: rate.NewLimiter(0, 0)})
				isSpared := name == "poll" && b.certs != nil
				wantClose(t, b.connection(), request, !isSpared)
			})
		})
	}
}

func TestAnnouncedStopSparesLoginsAndUpgrades(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newFakeComet(t, "a", connLogins(discardBody))
		b := startWithComets(t, quickConfig(), a)
		b.AnnounceStop()
		conn := b.connection()
		logInOn(t, conn, "ann")
		wantUser(t, conn, browserRequest, "", "ann")

		a.serve(echoSocket)
		socket := b.dial("/cometd")
		defer socket.Close()
		if err := echoes(socket, "hello"); err != nil {
			t.Error(err)
		}
	})
}
