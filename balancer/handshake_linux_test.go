package balancer

import "testing"

func TestHandshakeResultsOnAWebSocket(t *testing.T) {
	t.Parallel()
	s := scriptSocket(t, quickConfig(), "")
	for _, why := range []string{"403::denied", "503::no_database"} {
		s.sendToComet(handshakeBody)
		s.sendFromComet(refusedHandshake(why))
		s.expectFrame("1 " + why)
	}
	s.sendToComet(handshakeBody)
	s.sendFromComet(acceptedHandshake)
	s.expectFrame("1")
	s.sendToComet(handshakeBody)
	s.comet.Close()
	s.nextComet()
	if got := s.CometsNamed("first")[0].Handshakes; got.Accepted != 1 || got.Denied != 1 || got.Errors != 2 {
		t.Errorf("got %+v, want 1 accepted, 1 denied and 2 errors", got)
	}
}

func TestHandshakeOnAWebSocketLeavesAnAvoidedServer(t *testing.T) {
	t.Parallel()
	for _, isRetry := range []bool{false, true} {
		s := scriptSocket(t, quickConfig(), "")
		if isRetry {
			s.sendToComet(handshakeBody)
			s.sendFromComet(refusedHandshake("500::failed"))
			s.expectFrame("1 500::failed")
		}
		s.avoid(s.first, s.second)
		s.handshakeAtNext()
		s.sendFromComet(acceptedHandshake)
		s.expectFrame("1")
		if got := s.second.requests(); got != 1 {
			t.Errorf("retry %v: the other server got %d upgrades, want 1", isRetry, got)
		}
	}
}

func TestFailedFirstConnectOnAWebSocketCountsAsAnError(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		reply  string // empty if the server breaks the connection
		errors int
	}{
		"server error":      {"500::failed", 1},
		"unknown session":   {"402::session_unknown", 0},
		"client's own":      {"403::denied", 0},
		"broken connection": {"", 1},
	} {
		s := scriptSocket(t, quickConfig(), "")
		s.sendToComet(handshakeBody)
		s.sendFromComet(acceptedHandshake)
		s.expectFrame("1")
		s.sendToComet(connectBody("2", "session"))
		if c.reply == "" {
			s.comet.Close()
			s.until("the tunnel has ended", func() bool { return s.CometsNamed("first")[0].Tunnels == 0 })
		} else {
			s.sendFromComet(`[{"id":"2","channel":"/meta/connect","successful":false,"error":"` + c.reply + `"}]`)
			s.expectFrame("2 " + c.reply)
		}
		if got := s.CometsNamed("first")[0].Handshakes; got.Errors != c.errors || got.Accepted != 1-c.errors {
			t.Errorf("%s: got %+v, want %d errors", name, got, c.errors)
		}
	}
}
