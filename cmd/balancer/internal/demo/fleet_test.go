package demo

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer"
	"github.com/halleycomet/halley/cmd/balancer/internal/demopage"
	"github.com/halleycomet/halley/internal/test/testenv"
)

type guest struct {
	Transport, Comet string
	Got              int64
}

// seen is what the page is told.
type seen struct {
	Comets  []demopage.Comet
	Number  int64
	Speaker string
	Resume  bool
	Clients []guest
	Fault   struct {
		What   string
		Last   float64 `json:"last_ms"`
		Silent float64 `json:"silent_ms"`
		Kinds  []struct {
			Transport                                 string
			Clients, Hit, Moved, Away, Missed, Caught int
			Median                                    float64 `json:"median_ms"`
			Worst                                     float64 `json:"worst_ms"`
		}
	}
}

func (r *running) sees(what string, cond func(*seen) bool) *seen {
	r.t.Helper()
	tick := time.NewTicker(pollPause)
	defer tick.Stop()
	for deadline := time.After(patience); ; {
		_, _, body := r.ask(http.MethodGet, "/demo/state", nil)
		s := &seen{}
		if err := json.Unmarshal([]byte(body), s); err != nil {
			r.t.Fatalf("%s: %v", body, err)
		}
		if cond(s) {
			return s
		}
		select {
		case <-tick.C:
		case <-deadline:
			r.t.Fatalf("never %s: %s", what, body)
		}
	}
}

func (r *running) press(path string, want int) {
	r.t.Helper()
	if status, _, body := r.ask(http.MethodPost, "/demo/"+path, nil); status != want {
		r.t.Errorf("%s: %d %s, want %d", path, status, body, want)
	}
}

func TestDrainMissesNothingWithoutCatchingUp(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		testenv.Network(t).SetLatency(20 * time.Millisecond) // A client that handshook again would miss a number.
		r := start(t, 3)
		r.until("three are healthy", healthy(3))
		r.press("resume/off", http.StatusNoContent)
		r.press("clients?more=12", http.StatusNoContent)
		haveAllHeard := func(s *seen) bool {
			return len(s.Clients) == 12 && !slices.ContainsFunc(s.Clients, func(c guest) bool { return c.Comet == "" || c.Got == 0 })
		}
		before := r.sees("the clients hear the numbers", haveAllHeard)
		drained := cometWithBothTransports(t, before.Clients)
		isThere := func(c guest) bool { return c.Comet == drained }
		r.press("comets/"+drained+"/drain", http.StatusNoContent)
		r.sees("they have left", func(s *seen) bool { return haveAllHeard(s) && !slices.ContainsFunc(s.Clients, isThere) })
		time.Sleep(time.Second)
		moved := 0
		for _, k := range r.sees("the report", func(*seen) bool { return true }).Fault.Kinds {
			moved += k.Moved + k.Hit // Without the event loops, a WebSocket is closed for its move.
			if k.Moved+k.Hit == 0 || k.Missed > 0 || k.Caught > 0 {
				t.Errorf("got %+v, want moves, and nothing missed or caught up", k)
			}
		}
		if stayed := slices.DeleteFunc(slices.Clone(before.Clients), isThere); moved != len(before.Clients)-len(stayed) {
			t.Errorf("%d sessions have moved, but the comet had %d", moved, len(before.Clients)-len(stayed))
		}
	})
}

// Clients come at a click, hear the numbers, and are soon at another comet when theirs is killed or drained. They
// miss nothing.
func TestTheCloudAtWork(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		testenv.Network(t).SetLatency(time.Millisecond) // Otherwise a client could be back in no time.
		r := start(t, 3)
		r.until("three are healthy", healthy(3))
		r.press("clients?more=6", http.StatusNoContent)
		all := func(s *seen) bool {
			return len(s.Clients) == 6 && !slices.ContainsFunc(s.Clients, func(c guest) bool {
				return c.Comet == "" || c.Got == 0
			})
		}
		s := r.sees("six clients hear the numbers", all)
		if s.Speaker == "" || s.Number == 0 {
			t.Errorf("published by %q: %d", s.Speaker, s.Number)
		}
		dead := s.Clients[1].Comet // of one over long-polling
		r.press("comets/"+dead+"/kill", http.StatusNoContent)
		after := r.sees("they are back", func(s *seen) bool {
			return all(s) && len(s.Fault.Kinds) == 2 && s.Fault.Kinds[1].Hit > 0 && s.Fault.Kinds[0].Away+s.Fault.Kinds[1].Away == 0
		})
		if polls := after.Fault.Kinds[1]; after.Fault.What != dead+" was killed" || polls.Clients != 3 || polls.Median <= 0 || polls.Missed > 0 {
			t.Errorf("%+v", after.Fault)
		}

		others := slices.DeleteFunc(slices.Clone(after.Comets), func(c demopage.Comet) bool { return c.Name == dead })
		r.press("comets/"+others[0].Name+"/drain", http.StatusNoContent)
		alone := r.sees("one comet has all", func(s *seen) bool {
			return all(s) && !slices.ContainsFunc(s.Clients, func(c guest) bool {
				return c.Comet != others[1].Name
			})
		})
		for _, c := range alone.Comets {
			want := map[string]string{dead: "down", others[0].Name: "draining", others[1].Name: "healthy"}[c.Name]
			if c.State != want || c.Drains != (want == "draining") || c.Running != (want != "down") {
				t.Errorf("%+v, want %s", c, want)
			}
		}
		r.press("comets/"+others[1].Name+"/drain", http.StatusConflict) // the last one
		r.press("comets/"+dead+"/start", http.StatusNoContent)
		r.press("comets/"+others[0].Name+"/start", http.StatusNoContent)
		r.press("comets/"+others[0].Name+"/start", http.StatusConflict)
		r.until("three are healthy", healthy(3))
		for _, c := range after.Comets {
			r.press("comets/"+c.Name+"/kill", http.StatusNoContent)
		}
		r.sees("nobody has a comet for more than a second", func(s *seen) bool {
			alone := slices.IndexFunc(s.Clients, func(c guest) bool { return c.Comet != "" }) < 0
			for _, k := range s.Fault.Kinds {
				alone = alone && k.Away == k.Clients
			}
			if !alone {
				t.Errorf("without comets: %+v", s)
			}
			return !alone || s.Fault.Last > 1200
		})
		for _, c := range after.Comets {
			r.press("comets/"+c.Name+"/start", http.StatusNoContent)
		}
		back := r.sees("all are back, and the publisher", func(s *seen) bool { return all(s) && s.Fault.Silent >= 1000 })
		for _, k := range back.Fault.Kinds {
			if k.Missed > 0 {
				t.Errorf("missed through a kill of all comets: %+v", k)
			}
			if k.Median < 1200 {
				t.Errorf("back sooner than there was a comet: %+v", k)
			}
		}
		r.press("clients?more=0", http.StatusNoContent)
		r.sees("they are gone", func(s *seen) bool { return len(s.Clients) == 0 })
	})
}

// A command that the current state does not allow is refused, and is no server error.
func TestWhatCannotBeDoneNow(t *testing.T) {
	for _, why := range []error{errRunning, errStopped, balancer.ErrLastComet, balancer.ErrStillDrains, balancer.ErrNoSuchComet} {
		if err := wrapNotNow(fmt.Errorf("drain: %w", why)); !errors.Is(err, demopage.ErrNotNow) || !errors.Is(err, why) {
			t.Errorf("%v: %v", why, err)
		}
	}
	for _, err := range []error{nil, net.ErrClosed} {
		if got := wrapNotNow(err); !errors.Is(got, err) || errors.Is(got, demopage.ErrNotNow) {
			t.Errorf("%v: %v", err, got)
		}
	}
}

// cometWithBothTransports finds a comet that has both kinds of clients. Which one does depends on the order of their arrival.
func cometWithBothTransports(t *testing.T, clients []guest) string {
	t.Helper()
	for _, one := range clients {
		if slices.ContainsFunc(clients, func(other guest) bool { return other.Comet == one.Comet && other.Transport != one.Transport }) {
			return one.Comet
		}
	}
	t.Fatalf("no comet has clients of both transports: %+v", clients)
	return ""
}
