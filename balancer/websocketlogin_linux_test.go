package balancer

import (
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/web/endpoint"
)

func TestRepeatedUpgradeTellsItsAge(t *testing.T) {
	t.Parallel()
	s := scriptSocket(t, quick(), "")
	ages := make(chan string, 2)
	for _, c := range []*fakeComet{s.first, s.second} {
		c.serve(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Upgrade") != "" {
				ages <- r.Header.Get(endpoint.RequestAge)
			}
			rawSocket(s.upgrades)(w, r)
		})
	}
	s.passes(handshake)
	time.Sleep(20 * time.Millisecond) // gives the upgrade an age
	s.comet.Close()
	s.nextComet()
	s.hears(s.comet, clientFrame(handshake))
	if ms, err := strconv.ParseUint(<-ages, 10, 20); err != nil || ms < 20 {
		t.Errorf("before any session: %d ms, %v", ms, err)
	}
	s.comet.Write(wsframe.TextFrame(false, []byte(`[{"id":"1","channel":"/meta/handshake","successful":true,"clientId":"x"}]`)))
	s.gets("1")
	s.losesComet()
	s.moves()
	if age := <-ages; !strings.HasSuffix(age, ", "+endpoint.UpgradeUsed) {
		t.Errorf("after a session: %q", age)
	}
}

// The next comet wants the current cookies, and the client's new WebSocket must still reach it.
func TestTicketOutlivesItsWebSocket(t *testing.T) {
	t.Parallel()
	s := scriptSocket(t, quick(), "")
	talk := ownerOfTunnel(s.tunnels.All()[0]).talk
	browser := ownerOfTunnel(s.tunnels.All()[0]).browser
	next := s.running.comet(s.second)
	ro := &round{fleet: s.fleet, tickets: []ticket{{to: next, talk: talk, browser: browser, issued: time.Now()}}}
	s.drains.rebalancer.round.Store(ro)
	s.losesComet()
	s.moves()
	s.comet.Write(wsframe.Close(wsframe.PolicyViolation))
	s.gets("close 1008")
	ro.mu.Lock()
	defer ro.mu.Unlock()
	if len(ro.tickets) != 1 || ro.tickets[0].to != next || ro.tickets[0].browser != browser || ro.tickets[0].talk != nil {
		t.Errorf("the tickets are %+v", ro.tickets)
	}
}
