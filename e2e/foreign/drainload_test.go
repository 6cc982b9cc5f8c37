//go:build e2e

package foreign

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

// cometStatus is what the balancer's admin says of a server, as far as it is of use
// here.
type cometStatus struct {
	Drain *struct {
		Polls, Forced int
		Done          bool
	}
}

// ask has the balancer's admin do something about a server, or tell of it.
func ask(b *cloud.Balancer, server *peer.Server, method, what string) (cometStatus, error) {
	path := "/comets"
	if what != "" {
		path += "/" + url.PathEscape(server.URL) + "/" + what
	}
	req, err := http.NewRequest(method, "http://"+b.Admin+path, nil)
	if err != nil {
		return cometStatus{}, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return cometStatus{}, err
	}
	defer resp.Body.Close()
	var all []struct {
		URL string
		cometStatus
	}
	if resp.StatusCode != http.StatusOK {
		return cometStatus{}, errors.New(resp.Status)
	}
	if err := json.NewDecoder(resp.Body).Decode(&all); err != nil {
		return cometStatus{}, err
	}
	for _, c := range all {
		if c.URL == server.URL {
			return c.cometStatus, nil
		}
	}
	return cometStatus{}, fmt.Errorf("%s is not known", server.URL)
}

// The clients of a server that the balancer drains go over to the others, while they
// publish: no publish fails, and what a client misses is what it published during its
// move. The servers hold a poll for longer than the drain takes, so those that nothing
// comes for are asked at its end.
func drained(t *testing.T, _ string, servers []*peer.Server) {
	for i, keys := range []string{"client-id,cookie,ip", "ip"} {
		t.Run(keys, func(t *testing.T) {
			if i > 0 {
				proc.Repeats(t, "the drain with the default keys")
			}
			drainOne(t, servers[:2], keys, fmt.Sprint(50+i))
		})
	}
}

func drainOne(t *testing.T, servers []*peer.Server, keys, net string) {
	t.Helper()
	b := front(t, servers, "--keys", keys, "--drain-time", "6s")
	began := counters(servers)
	all := clients(t, b.URL(), net, 6)
	talk(t, all, "before")
	left, other := servers[0], servers[1]
	made := left.Counters().Handshakes - began[0].Handshakes
	if made == 0 {
		left, other = other, left
		made = len(all)
	}
	there := other.Counters()

	if _, err := ask(b, left, http.MethodPost, "drain"); err != nil {
		t.Fatal(err)
	}
	// Every other client publishes until all have moved; the polls of the rest are held.
	var chatters []*chatter
	for i := 0; i < len(all); i += 2 {
		chatters = append(chatters, startChatter(t, all[i], i, 10*time.Millisecond))
	}
	var forced, polls int
	proc.Until(t, proc.Patience, "all clients have moved", func() error {
		s, err := ask(b, left, http.MethodGet, "")
		if err == nil && (s.Drain == nil || s.Drain.Polls < made) {
			err = fmt.Errorf("the drain is at %+v, want %d polls", s.Drain, made)
		}
		return err
	})
	talkAgain(t, all) // so that each chatter's last message has a subscriber
	for _, c := range chatters {
		refused, dropped, missed := c.check(t)
		if hasMoved := c.Times("handshake") > 1; refused > 0 || (!hasMoved && dropped+missed > 0) {
			t.Errorf("%s has moved: %t; %d publishes were refused, %d dropped and %d missed", c.Name, hasMoved, refused, dropped, missed)
		}
	}
	proc.Until(t, proc.Patience, "the server is drained", func() error {
		s, err := ask(b, left, http.MethodGet, "")
		if err != nil {
			return err
		}
		if s.Drain == nil || !s.Drain.Done {
			return errors.New("the drain is not done")
		}
		forced = s.Drain.Forced
		polls = s.Drain.Polls
		return nil
	})
	talk(t, all, "after")
	moved := 0
	for _, c := range all {
		n := c.Times("handshake")
		if n > 2 {
			t.Errorf("%s made %d handshakes", c.Name, n)
		}
		moved += n - 1
	}
	if moved != made || polls != made || forced != 0 {
		t.Errorf("%d clients were there, %d have moved, the balancer says %d, %d of them forced", made, moved, polls, forced)
	}
	if n := other.Counters().Handshakes - there.Handshakes; n != made {
		t.Errorf("%d handshakes at the other server, want %d", n, made)
	}
}
