//go:build e2e

package moves

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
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
	"github.com/halleycomet/halley/internal/test/testenv"
)

var seed = flag.Uint64("seed", 1, "of the moments at which comets are killed; 0 takes a random one")

// storm is a scene whose comets are killed at moments that a seed decides.
type storm struct {
	*scene
	*rand.Rand
	gates  []*cut.Proxy // before each comet, for the balancer and the other comets
	hosts  []*peer.Host
	all    []*peer.Client
	talked sync.WaitGroup
	began  int // comets
}

// blow is a way to kill comets. It returns their numbers.
type blow struct {
	name string
	do   func(*storm) []int
}

var blows = []blow{
	{"while messages are on their way", func(s *storm) []int {
		i := s.victim()
		s.moment(100 * time.Millisecond)
		return s.kill(i)
	}},
	{"within what it says", func(s *storm) []int {
		i := s.victim()
		s.gates[i].FromComet(cut.Bytes(s.IntN(2 * pad)))
		s.dropped(i)
		return s.kill(i)
	}},
	{"within what its clients say", func(s *storm) []int {
		i := s.victim()
		s.gates[i].FromClient(cut.Bytes(s.IntN(2 * pad)))
		s.dropped(i)
		return s.kill(i)
	}},
	{"while clients come", func(s *storm) []int {
		s.come(3)
		s.moment(100 * time.Millisecond)
		return s.kill(s.victim())
	}},
	{"while clients are moved from another", func(s *storm) []int {
		first := s.victim()
		s.kill(first)
		s.moment(50 * time.Millisecond)
		return append(s.kill((first+1)%len(s.comets)), first)
	}},
	{"with another", func(s *storm) []int {
		first := s.victim()
		return s.kill(first, (first+1)%len(s.comets))
	}},
}

// pad is how long a message is, so that a moment is often within one.
const pad = 2000

// Whatever is under way when comets die, nobody gets a message twice, out of order or in place of another client, and
// everybody is served again.
func TestKilledAtAnyMoment(t *testing.T) {
	proc.Slow(t)
	if *seed == 0 {
		*seed = rand.Uint64()
	}
	t.Logf("go test -tags e2e ./e2e/moves -run %s -seed %d", t.Name(), *seed)
	s := &storm{scene: &scene{T: t, cloud: cloud.New(t)}, Rand: rand.New(rand.NewPCG(*seed, 0))}
	t.Cleanup(s.others.Wait)
	for i := range 3 {
		s.comets, s.gates = append(s.comets, nil), append(s.gates, nil)
		s.start(i)
	}
	s.front = s.cloud.Balancer("balancer", "--access-log", "stdout")
	s.covered()
	s.door = cut.New(t, s.front.Listen)
	for _, project := range []string{peer.JavaScript(), "java-client", "faye"} {
		s.hosts = append(s.hosts, peer.StartHost(t, project, ""))
	}
	s.come(2)
	stop := make(chan struct{})
	defer s.talked.Wait()
	defer close(stop)
	s.talk(stop)

	for _, i := range s.Perm(len(blows)) {
		b := blows[i]
		before, at := marks(s.all), time.Now()
		dead := b.do(s)
		for _, i := range dead {
			s.start(i)
		}
		s.covered()
		w := wire.New(t, s.comets[0].URL())
		w.MustHandshake()
		for _, c := range s.all {
			end := fmt.Sprintf("%q", b.name)
			proc.Until(t, proc.Patience, c.Name+" is served again after a comet was killed "+b.name, func() error {
				w.MustPublish(news, end)
				if c.Copies(news, end) == 0 {
					return still{c, before[c], at}
				}
				return nil
			})
		}
		t.Logf("killed %s: all were served again after %v", b.name, time.Since(at).Round(time.Millisecond))
	}
	for i, c := range s.all {
		// A client that came during the last blow may have subscribed only a moment ago.
		r := reader(c, news, own(i))
		testenv.Until(t, proc.Patience, c.Name+" gets a numbered message", func() bool { return r.Count() > 0 })
		if err := r.Judge().Err(); err != nil {
			t.Error(err)
		}
	}
}

// own is the channel of one client, to which it talks. The others would notice what came on it to them.
func own(i int) string { return fmt.Sprint("/own/", i) }

// start starts a comet in the place of one that is gone, if there was any.
func (s *storm) start(i int) {
	s.Helper()
	s.began++
	s.gates[i] = cut.New(s.T, "127.0.0.1:0")
	s.comets[i] = s.cloud.StartingComet(fmt.Sprint("comet-", s.began), "--url", "http://"+s.gates[i].Addr()+cloud.Path)
	s.gates[i].Retarget(s.comets[i].Listen)
	s.comets[i].Ready()
	s.speak(s.comets[i], 200*time.Millisecond, pad)
}

// come brings n clients of each kind. It does not wait for them.
func (s *storm) come(n int) {
	for i, project := range []string{peer.JavaScript(), "java-client", "faye"} {
		s.all = append(s.all, s.bring(s.hosts[i], project, n)...)
	}
}

// victim is the comet with most clients among those who have been there longest.
func (s *storm) victim() int {
	s.Helper()
	return s.owner(fullest(s.all[:6])[0])
}

// kill kills comets at once.
func (s *storm) kill(numbers ...int) []int {
	var all sync.WaitGroup
	for _, i := range numbers {
		all.Go(func() {
			s.comets[i].Kill()
			s.gates[i].Close()
		})
	}
	all.Wait()
	return numbers
}

// moment lets a part of a time go by.
func (s *storm) moment(most time.Duration) { s.lasts(time.Duration(s.Int64N(int64(most)))) }

// dropped waits until something did not get through a gate.
func (s *storm) dropped(i int) {
	s.Helper()
	proc.Until(s.T, proc.Patience, "a message breaks off", func() error {
		if up, down := s.gates[i].Dropped(); up+down == 0 {
			return errors.New("none yet")
		}
		return nil
	})
}

// talk has CometD's clients, of those who are there, publish to themselves. Faye's would say again what got no answer.
func (s *storm) talk(stop <-chan struct{}) {
	s.Helper()
	for i, c := range s.all {
		for other := range s.all {
			c.Subscribe(own(other))
		}
		for other := range s.all {
			c.Subscribed(proc.Patience, 0, own(other))
			if other != i {
				c.Unsubscribe(proc.Patience, own(other))
			}
		}
	}
	talkers := s.all[:4] // s.all grows meanwhile
	s.talked.Go(func() {
		tick := time.NewTicker(200 * time.Millisecond)
		defer tick.Stop()
		for n := 1; ; n++ {
			select {
			case <-tick.C:
			case <-stop:
				return
			}
			long := pad
			if n%10 == 0 {
				long = 50_000
			}
			text := strings.Repeat("y", long)
			for i, c := range talkers {
				c.Publish(own(i), delivery.Message{By: c.Name, N: n, Pad: text}.String(), fmt.Sprint(n))
			}
		}
	})
}
