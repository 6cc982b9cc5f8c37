//go:build e2e

package answers

import (
	"fmt"
	"net/http"
	"strings"
	"syscall"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
)

// moment is how long a trouble lasts that has no time of its own: longer than a client takes to run into it.
const moment = 3 * time.Second

func killed(s *scene) {
	s.another()
	s.comet.Kill()
	s.now()
	s.enter(starts)
}

// killedBusy has the comet read nothing any more, so that it has what is sent to it, and dies with that.
func killedBusy(s *scene) {
	s.another()
	s.comet.Freeze()
	s.enter(starts)
	s.lasts(moment / 3)
	s.comet.Kill()
	s.now()
}

// noComet has each request wait in the balancer for as long as it may: by default some wait less.
func noComet(d time.Duration) func(*scene) {
	return func(s *scene) {
		s.configure("retry-min: 5s\nretry-max: 5s")
		s.comet.Kill()
		s.enter(starts)
		s.lasts(d)
		s.comet = s.start("comet-1")
		s.now()
		s.speak(s.comet)
	}
}

func leaves(s *scene) {
	s.another()
	s.now()
	s.comet.Signal(syscall.SIGTERM)
	s.enter(starts)
}

func restarted(s *scene) {
	s.comet.Signal(syscall.SIGTERM)
	s.enter(starts)
	s.comet.Wait(proc.Patience)
	s.comet = s.start("comet-1")
	s.now()
	s.speak(s.comet)
}

func drained(s *scene) {
	s.another()
	s.now()
	res, err := http.Post("http://"+s.front.Admin+"/comets/"+s.comet.Name+"/drain", "", nil)
	if err != nil {
		s.Fatal(err)
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		s.Fatalf("drain: %s", res.Status)
	}
	s.enter(starts)
}

// full has the clients find a comet whose places are taken by others, who then leave.
func full(s *scene) {
	leave := s.crowd(s.another("--max-sessions", "50"))
	s.comet.Kill()
	s.enter(starts)
	s.lasts(moment)
	leave()
	s.now()
}

func fullAlone(s *scene) {
	leave := s.crowd(s.comet)
	s.enter(starts)
	s.lasts(moment)
	leave()
	s.now()
}

// crowd takes all places that a comet has left.
func (s *scene) crowd(at *cloud.Comet) (leave func()) {
	s.Helper()
	var all []*wire.Client
	for {
		w := wire.New(s.T, at.URL())
		reply, err := w.Handshake()
		if err != nil {
			s.Fatal(err)
		}
		if !reply.Successful {
			break
		}
		all = append(all, w)
	}
	return func() {
		for _, w := range all {
			if _, err := w.Disconnect(); err != nil {
				s.Error(err)
			}
		}
	}
}

// overflown has more come at once than may wait for a client: its comet ends the session.
func overflown(s *scene) {
	w := wire.New(s.T, s.comet.URL())
	w.MustHandshake()
	var flood []string
	for i := range 500 {
		flood = append(flood, fmt.Sprintf(`{"channel":%q,"id":"%d","clientId":%q,"data":"flood"}`, news, i, w.ClientID))
	}
	if _, err := w.Post(s.Context(), "["+strings.Join(flood, ",")+"]"); err != nil {
		s.Fatal(err)
	}
	if s.comet.Counter("halley_comet_cuts_total") == 0 {
		s.Error("no session was ended")
	}
	s.now()
}

// limited has a limit of the balancer hold for a while that is too low for all. There are no news, so that what is
// under way stays so.
func limited(settings string) func(*scene) {
	return func(s *scene) {
		s.silent.Store(true)
		s.configure(settings)
		s.enter(starts)
		s.lasts(moment)
		s.configure("")
		s.now()
		s.silent.Store(false)
	}
}

func tooManyHandshakes(s *scene) {
	s.another()
	s.configure("handshake-rate: 2")
	s.comet.Kill()
	s.now()
	for range 2 { // so many that some are refused, also when they come slowly
		s.enter(starts)
	}
}

// freezeComet breaks no connection.
func freezeComet(s *scene) {
	s.configure("upstream-timeout: 1s")
	s.comet.Freeze()
	s.enter(starts)
	s.lasts(moment)
	s.comet.Signal(syscall.SIGCONT)
	s.now()
}

// balancerFirst has the balancer know of its comet by a list alone.
func balancerFirst(s *scene) {
	s.comet.Kill()
	s.front.Kill()
	s.front = s.cloud.StartingStaticBalancer("balancer", []string{"http://" + s.comet.Listen}, s.flags...)
	s.enter(starts)
	s.lasts(moment)
	s.comet = s.start("comet-1", "--listen", s.comet.Listen)
	s.now()
	s.speak(s.comet)
}

// balancerKilled pauses the news, because a message in transit would rightly end its session.
func balancerKilled(s *scene) {
	s.silent.Store(true)
	s.lasts(moment)
	s.front.Kill()
	s.silent.Store(false)
	s.front = s.cloud.Balancer("balancer", s.flags...)
	s.now()
}

func balancerStopped(s *scene) {
	if status := s.front.Stop(proc.Patience); status != 0 {
		s.Errorf("the balancer ended with status %d", status)
	}
	s.front = s.cloud.Balancer("balancer", s.flags...)
	s.now()
}

func balancerRelieved(s *scene) {
	old := s.front
	s.front = s.cloud.Balancer("balancer", s.flags...)
	s.enter(starts)
	if status := old.Wait(proc.Patience); status != 0 {
		s.Errorf("the balancer before it ended with status %d", status)
	}
	s.now()
}
