package simcloud_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/cluster/oort"
	"github.com/halleycomet/halley/internal/test/memnet"
	"github.com/halleycomet/halley/internal/test/simcloud"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// Faults overlap while the comets publish, write and see users come and go. Nothing is ever doubled or out of order, and
// after each healing all comets agree, without a restart of those that have survived.
func TestSmallCloudsConverge(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	converge(t, "5 comets, short faults", 5, 0, 0, time.Second, time.Second, 5*time.Second, 5*time.Second)
	converge(t, "7 comets, sessions expire", 7, 12*time.Second, 25*time.Second, 50*time.Second)
	converge(t, "5 comets, forgotten", 5, forgotten)
}

// forgotten is longer than every timeout. The longest is ForgetAfter of the links.
const forgotten = 11 * time.Minute

// converge plays a round of faults for each of the durations, which says how long its last faults stay.
func converge(t *testing.T, name string, comets int, rounds ...time.Duration) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		simcloud.Test(t, func(c *simcloud.Cloud) {
			c.AddComets(comets)
			w := newTrial(c)
			for _, lasts := range rounds {
				w.round(lasts)
			}
		})
	})
}

// trial is a cloud with an actor on each comet.
type trial struct {
	*simcloud.Cloud
	// The first two actors are spared in this round: they run, and nothing comes between them.
	actors []*actor
}

// newTrial gives the objects to all comets but one.
func newTrial(c *simcloud.Cloud) *trial {
	w := &trial{Cloud: c}
	for i, k := range c.Comets {
		if w.actors = append(w.actors, newActor(c, k)); i > 0 {
			w.actors[i].toggleObjects()
		}
	}
	w.agree()
	return w
}

func (w *trial) round(lasts time.Duration) {
	w.Rand.Shuffle(len(w.actors), func(i, j int) { w.actors[i], w.actors[j] = w.actors[j], w.actors[i] })
	intact := w.expectAll(w.actors[:2])
	for range 3 + len(w.actors)/3 {
		w.fault()
		w.busy(w.Between(0, 2*time.Second))
	}
	if lasts >= forgotten || w.Rand.IntN(3) == 0 {
		w.split(2+w.Rand.IntN(len(w.actors)-2), []func(memnet.Scope){stall, reset, refuse}[w.Rand.IntN(3)])
	}
	w.busy(lasts)

	w.Note("the faults end")
	w.Network.Heal()
	healed := time.Now()
	for i, a := range w.actors {
		if !a.Running() {
			w.restart(i)
		}
	}
	if w.Rand.IntN(2) == 0 { // not always, since a later change can make up for one that was lost
		w.busy(w.Between(0, 3*time.Second))
	}
	w.Logf("agreed %v after faults that stayed for %v", w.agree().Sub(healed), lasts)
	intact()

	whole := w.expectAll(w.actors)
	for _, a := range w.actors {
		a.send()
	}
	whole()
	if w.Failed() {
		w.FailNow()
	}
}

// busy lets a time pass in which comets act. It ends while their last messages are on the way.
func (w *trial) busy(d time.Duration) {
	const steps = 8
	for range steps {
		time.Sleep(d / steps)
		for _, i := range []int{w.Rand.IntN(2), w.Rand.IntN(len(w.actors)), w.Rand.IntN(len(w.actors))} {
			if a := w.actors[i]; a.Running() {
				a.send()
				a.change()
				a.write()
			}
		}
		time.Sleep(w.Between(0, 2*time.Millisecond))
	}
}

func (w *trial) restart(i int) {
	w.actors[i].Start()
	if w.actors[i] = newActor(w.Cloud, w.actors[i].Comet); w.Rand.IntN(4) > 0 {
		w.actors[i].toggleObjects()
	}
}

// agree waits until all comets are linked and know the truth, and returns since when they do. It must stay so when
// what was held back has arrived.
func (w *trial) agree() time.Time {
	const stays = 2 * time.Second
	began := time.Now()
	for {
		now := time.Now()
		wrong := w.disagreement()
		if wrong == "" {
			time.Sleep(stays)
			if wrong = w.disagreement(); wrong == "" {
				return now
			}
		}
		if took := now.Sub(began); took > 2*time.Minute {
			w.Fatalf("no agreement after %v: %s", took, wrong)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// disagreement returns the first difference between what a comet knows and what the actors have done, or nothing.
func (w *trial) disagreement() string {
	if wrong := w.unlinked(); wrong != "" {
		return wrong
	}
	places := map[string][]string{}
	for _, a := range w.actors {
		for user := range a.users {
			places[user] = append(places[user], a.URL())
		}
	}
	for _, a := range w.actors {
		if got := a.Seti().Users(); len(got) != len(places) {
			return fmt.Sprintf("%s knows %d users of %d: %v", a.Name(), len(got), len(places), got)
		}
		for user, want := range places {
			slices.Sort(want)
			if got := a.Seti().Comets(user); !slices.Equal(got, want) {
				return fmt.Sprintf("%s has %s on %v, want %v", a.Name(), user, got, want)
			}
		}
	}
	return w.wrongObjects()
}

// unlinked names a comet that lacks a link or gossip, or nothing. With 50 comets, Settle would take longer than they do.
func (w *trial) unlinked() string {
	for _, a := range w.actors {
		linked := map[string]bool{a.Links.ID(): true}
		for _, p := range a.Links.Peers() {
			linked[p.ID] = linked[p.ID] || (p.State == oort.Joined && p.Member)
		}
		for _, b := range w.actors {
			if !linked[b.Links.ID()] || a.Sees(b.Comet) != cluster.Up {
				return fmt.Sprintf("%s does not see %s, or is not linked to it", a.Name(), b.Name())
			}
		}
	}
	return ""
}

// expectAll returns a check that the actors have got all that they have sent each other in the meantime.
func (w *trial) expectAll(actors []*actor) (check func()) {
	actors = slices.Clone(actors)
	missed := func() (all []int) {
		for _, to := range actors {
			for _, from := range actors {
				all = append(all, to.missed(from))
			}
		}
		return all
	}
	before := missed()
	return func() {
		time.Sleep(time.Second)
		for i, n := range missed() {
			if n != before[i] {
				w.Errorf("%s has missed %d messages of %s", actors[i/len(actors)].Name(), n-before[i], actors[i%len(actors)].Name())
			}
		}
	}
}
