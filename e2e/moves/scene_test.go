//go:build e2e

package moves

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/cut"
	"github.com/halleycomet/halley/e2e/internal/delivery"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
)

// news is what every client subscribes to.
const news = "/news"

// scene is a cloud and a balancer, which all clients reach through one door: they have one address.
type scene struct {
	*testing.T
	cloud         *cloud.Cloud
	comets        []*cloud.Comet
	started       []*cloud.Comet // also those that others have replaced
	front         *cloud.Balancer
	door          *cut.Proxy
	others        sync.WaitGroup
	came          int // clients
	movesSessions bool
}

// open starts n comets whose clients have to handshake when they leave, and a balancer with these flags.
func open(t *testing.T, n int, flags ...string) *scene {
	t.Helper()
	return openScene(&scene{T: t}, n, flags...)
}

func openScene(s *scene, n int, flags ...string) *scene {
	t := s.T
	t.Helper()
	s.cloud = cloud.New(t)
	t.Cleanup(s.others.Wait)
	s.add(n)
	s.front = s.cloud.Balancer("balancer", append([]string{"--access-log", "stdout"}, flags...)...)
	s.covered()
	s.door = cut.New(t, s.front.Listen)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the programs have logged:\n%s", s.troubles())
		}
	})
	return s
}

// add starts n more comets.
func (s *scene) add(n int) {
	s.Helper()
	for range n {
		s.comets = append(s.comets, s.startComet(fmt.Sprint("comet-", len(s.comets)+1)))
	}
}

func (s *scene) startComet(name string, flags ...string) *cloud.Comet {
	s.Helper()
	m := s.cloud.Comet(name, append(flags, fmt.Sprint("--move-sessions=", s.movesSessions))...)
	s.started = append(s.started, m)
	return m
}

// living are the comets that have not ended.
func (s *scene) living() []*cloud.Comet {
	return slices.DeleteFunc(slices.Clone(s.comets), func(m *cloud.Comet) bool { return m.Ended() })
}

// again starts comets that have ended, where they were.
func (s *scene) again(numbers ...int) {
	s.Helper()
	for _, i := range numbers {
		s.comets[i] = s.startComet(s.comets[i].Name, "--listen", s.comets[i].Listen)
	}
	s.covered()
}

// covered waits until the balancer sends clients to all comets.
func (s *scene) covered() {
	s.Helper()
	for _, m := range s.living() {
		s.front.Takes(m.Name)
	}
}

// bring starts n clients of a kind over WebSocket, which subscribe to the news.
func (s *scene) bring(h *peer.Host, project string, n int) []*peer.Client {
	s.Helper()
	var all []*peer.Client
	for range n {
		s.came++
		c := h.Open(s.T, peer.Options{
			Project: project, Transport: peer.WebSocket, URL: "http://" + s.door.Addr() + cloud.Path, Defaults: true,
		})
		c.Name = fmt.Sprint(c.Name, " ", s.came)
		c.Subscribe(news)
		all = append(all, c)
	}
	return all
}

// enter is bring, and waits until they are subscribed.
func (s *scene) enter(h *peer.Host, project string, n int) []*peer.Client {
	s.Helper()
	all := s.bring(h, project, n)
	for _, c := range all {
		c.Connected(proc.Patience, 0)
		c.Subscribed(proc.Patience, 0, news)
	}
	return all
}

// speak publishes news at a comet for as long as it lives.
func (s *scene) speak(at *cloud.Comet, every time.Duration, pad int) *delivery.Publisher {
	s.Helper()
	w := wire.New(s.T, at.URL())
	w.MustHandshake()
	return delivery.Start(s.T, delivery.Config{
		Name: w.ClientID, Publish: delivery.Through(w, news), Pause: every, Pad: strings.Repeat("x", pad), OnFailure: delivery.End,
	})
}

// lasts lets a time go by that is itself part of what is tested.
func (s *scene) lasts(d time.Duration) {
	select {
	case <-time.After(d):
	case <-s.Context().Done():
	}
}

// knows waits until the balancer counts so many sessions at the comets that live. Those who looked whether all is ready
// have left some.
func (s *scene) knows(sessions int) {
	s.Helper()
	proc.Until(s.T, proc.Patience, fmt.Sprint("the balancer knows of ", sessions, " sessions"), func() error {
		res, err := http.Get("http://" + s.front.Admin + "/comets")
		if err != nil {
			return err
		}
		defer res.Body.Close()
		var comets []struct {
			Name string
			Load int
		}
		if err := json.NewDecoder(res.Body).Decode(&comets); err != nil {
			return err
		}
		sum := 0
		for _, c := range comets {
			if slices.ContainsFunc(s.living(), func(m *cloud.Comet) bool { return m.Name == c.Name }) {
				sum += c.Load
			}
		}
		if sum != sessions {
			return fmt.Errorf("%+v", comets)
		}
		return nil
	})
}

// owner is the number of the comet that has a client's session.
func (s *scene) owner(c *peer.Client) int {
	s.Helper()
	for i, m := range s.comets {
		if !m.Ended() && m.Holds(session(c)) {
			return i
		}
	}
	s.Fatalf("no comet has the session of %s:%s", c.Name, story(c, 0, time.Now()))
	return 0
}

// fullest returns the clients of the comet that has most of them.
func fullest(all []*peer.Client) (most []*peer.Client) {
	at := map[string][]*peer.Client{}
	for _, c := range all {
		tag := session(c)[:8] // names the comet
		if at[tag] = append(at[tag], c); len(at[tag]) > len(most) {
			most = at[tag]
		}
	}
	return most
}

// back is how long a client was without messages, and what it went through.
type back struct {
	took  time.Duration
	story string
}

// kept waits until each client has a message in a session made since its mark. It complains of sockets that did not
// outlive the comet.
func (s *scene) kept(all []*peer.Client, marks map[*peer.Client]int, since time.Time) (times []back) {
	s.Helper()
	for _, c := range all {
		var b back
		proc.Until(s.T, proc.Patience, c.Name+" is served again", func() error {
			at, yes := served(c, marks[c])
			if !yes {
				return still{c, marks[c], since}
			}
			b = back{at.Sub(since), story(c, marks[c], since)}
			return nil
		})
		times = append(times, b)
		if how := closed(c, marks[c]); how != "" {
			s.Errorf("the socket of %s was closed with its comet (%s), and it was served after %v:%s", c.Name, how, b.took, b.story)
		}
	}
	return times
}

// marks are where the events of clients end now.
func marks(all []*peer.Client) map[*peer.Client]int {
	m := map[*peer.Client]int{}
	for _, c := range all {
		m[c] = c.Mark()
	}
	return m
}
