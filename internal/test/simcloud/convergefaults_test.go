package simcloud_test

import (
	"time"

	"github.com/halleycomet/halley/internal/test/memnet"
	"github.com/halleycomet/halley/internal/test/simcloud"
)

// fault does something to a comet that is not spared, or starts it if it does not run.
func (w *trial) fault() {
	i := 2 + w.Rand.IntN(len(w.actors)-2)
	a, other := w.actors[i], w.actors[(i+1+w.Rand.IntN(len(w.actors)-1))%len(w.actors)]
	if !a.Running() {
		w.restart(i)
		return
	}
	scopes := []struct {
		name string
		memnet.Scope
	}{
		{"all traffic", a.Scope},
		{"the gossip", a.Port(simcloud.GossipPort)},
		{"the links both ways", a.Port(simcloud.BayeuxPort)},
		{"its own links", a.RemotePort(simcloud.BayeuxPort)},
		{"all traffic with " + other.Name(), a.With(other.Host)},
		{"its link to " + other.Name(), a.With(other.Host).RemotePort(simcloud.BayeuxPort)},
		{"the link from " + other.Name(), other.With(a.Host).RemotePort(simcloud.BayeuxPort)},
	}
	s := scopes[w.Rand.IntN(len(scopes))]
	faults := []struct {
		name string
		do   func()
	}{
		{"kill", a.Kill},
		{"stop", a.Stop},
		{"kill and restart", func() { a.Kill(); w.restart(i) }},
		{"lose the power and restart", func() { a.Swallow(); a.Kill(); a.Cut(); a.Heal(); w.restart(i) }},
		{"make or close the objects", a.toggleObjects},
		{"make or close the objects twice", func() { a.toggleObjects(); a.toggleObjects() }},
		{"freeze", a.Freeze},
		{"cut " + s.name, s.Cut},
		{"swallow " + s.name, s.Swallow},
		{"swallow and then cut " + s.name, func() { s.Swallow(); w.busy(w.Between(0, 3*time.Second)); s.Cut(); s.Heal() }},
		{"refuse " + s.name, func() { refuse(s.Scope) }},
		{"flap " + s.name, func() { w.flap(s.Scope) }},
		{"heal everything", w.Network.Heal},
	}
	fault := faults[w.Rand.IntN(len(faults))]
	w.Note("%s: %s", a.Name(), fault.name)
	fault.do()
}

// flap breaks connections again and again, often before they have joined.
func (w *trial) flap(s memnet.Scope) {
	for range 5 {
		refuse(s)
		time.Sleep(w.Between(0, time.Second))
		s.Heal()
		w.busy(w.Between(0, 400*time.Millisecond))
	}
}

// The ways in which a cloud is split: connections stall and go on after the healing, or they are reset and new dials
// hang, or those are refused too.
func stall(s memnet.Scope)  { s.Swallow() }
func reset(s memnet.Scope)  { s.Swallow(); s.Cut() }
func refuse(s memnet.Scope) { s.Refuse(); s.Cut() }

// split parts the actors at an index.
func (w *trial) split(at int, how func(memnet.Scope)) {
	for _, a := range w.actors[at:] {
		w.Note("%s is split off", a.Name())
		for _, b := range w.actors[:at] {
			how(a.With(b.Host))
		}
	}
}
