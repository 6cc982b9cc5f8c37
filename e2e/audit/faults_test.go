//go:build e2e

package audit

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"syscall"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cut"
	"github.com/halleycomet/halley/e2e/internal/judge"
)

// victim is a server or a device.
type victim interface {
	fmt.Stringer
	start()
	kill()
	freeze()
	thaw()
}

type fault struct {
	name       string
	begin, end func()
}

type step struct {
	at   time.Duration
	name string
	do   func()
}

// plan is all that happens in a run. It is drawn beforehand, so that it depends on the seed alone.
type plan struct {
	ledger *ledger
	random *rand.Rand
	length time.Duration
	steps  []step
	faults int
}

var outages = []cut.Outage{cut.Down, cut.Silent, cut.Stale}

// outlastSession is long enough for both sides to give up a session.
const outlastSession = holdTime + max(maxInterval, maxNetworkDelay) + 3*time.Second

// newPlan gives each part a series of faults of its own, so they meet in any combination. The pauses are such that
// messages flow most of the time.
func newPlan(s *site, l *ledger, devices []device, random *rand.Rand, length time.Duration, withActions bool) *plan {
	p := &plan{ledger: l, random: random, length: length}
	for _, n := range s.nodes {
		p.addSeries(40*time.Second, 6*time.Second, serverFaults(n))
	}
	for _, m := range s.comets {
		p.addSeries(16*time.Second, outlastSession, serverFaults(m))
	}
	p.addSeries(30*time.Second, 4*time.Second, serverFaults(s.balancer))
	p.addSeries(16*time.Second, 3*time.Second, []fault{
		{"the backend fails", func() { s.backendFails.Store(true) }, func() { s.backendFails.Store(false) }},
	})
	for _, d := range devices {
		p.addSeries(24*time.Second, outlastSession, processFaults(d))
		for _, a := range d.applications() {
			p.addSeries(16*time.Second, outlastSession, networkFaults(a))
			if withActions {
				p.addActions(d, a)
			}
		}
	}
	slices.SortStableFunc(p.steps, func(a, b step) int { return cmp.Compare(a.at, b.at) })
	return p
}

func (p *plan) drawTime(below time.Duration) time.Duration {
	return time.Duration(p.random.Int64N(int64(below)))
}

// addSeries draws faults one after the other. A third of them last the longest time.
func (p *plan) addSeries(longestPause, longest time.Duration, faults []fault) {
	for at := p.drawTime(min(longestPause, p.length)); at < p.length; at += p.drawTime(longestPause) {
		f, end := pick(p.random, faults), min(at+p.drawTime(longest*3/2), at+longest, p.length)
		p.steps = append(p.steps, step{at, f.name, f.begin}, step{end, "over: " + f.name, f.end})
		p.faults++
		at = end
	}
}

// addActions draws what an application does by itself.
func (p *plan) addActions(d device, a *application) {
	for range 2 {
		p.steps = append(p.steps, step{p.drawTime(p.length), a.Name + " remounts", func() { d.remount(a) }})
	}
	late := pick(p.random, []judge.Subscription{{Name: "/orders/*"}, {Name: "/news/today"}, {Name: "/news/*", After: 1, Gap: "expired"}})
	p.steps = append(p.steps, step{p.drawTime(p.length), a.Name + " subscribes after a position", func() {
		late.After = cmp.Or(late.After, p.ledger.pastPosition())
		if late.After > 0 {
			d.subscribe(a, late)
		}
	}})
}

// play returns the number of faults when all are over.
func (p *plan) play() int {
	began := time.Now()
	for _, s := range p.steps {
		time.Sleep(time.Until(began.Add(s.at))) // the faults' own time
		p.ledger.trace.Println("PLAN", s.name)
		s.do()
	}
	return p.faults
}

func processFaults(v victim) []fault {
	return []fault{{v.String() + " is killed", v.kill, v.start}, {v.String() + " is frozen", v.freeze, v.thaw}}
}

func serverFaults(s *server) []fault {
	faults := append(slices.Repeat(processFaults(s), 3),
		fault{s.name + " shuts down", func() { s.process.Signal(syscall.SIGTERM) }, func() { s.kill(); s.start() }},
		linkFault("the network of "+s.name, cut.Silent, slices.Concat(s.front, s.back)...))
	for _, o := range outages {
		faults = append(faults, linkFault("the front of "+s.name, o, s.front...), linkFault("the back of "+s.name, o, s.back...))
	}
	return faults
}

func linkFault(name string, o cut.Outage, links ...*cut.Proxy) fault {
	return fault{name + " is " + string(o), func() {
		for _, link := range links {
			link.Interrupt(o)
		}
	}, func() {
		for _, link := range links {
			link.Restore()
		}
	}}
}

func networkFaults(a *application) []fault {
	link := a.link
	faults := []fault{
		{a.Name + " loses what it is sent", func() { link.FromComet(cut.Nothing()) }, link.Cut},
		{a.Name + " loses what it sends", func() { link.FromClient(cut.Nothing()) }, link.Abandon},
		{a.Name + " is away, and loses its next subscribes", func() { link.Interrupt(cut.Down) }, func() {
			breakAfterHandshake(link)
			link.Restore()
		}},
	}
	for _, o := range outages {
		faults = append(faults, linkFault("the network of "+a.Name, o, link))
	}
	return faults
}

// breakAfterHandshake cuts a link once, in place of what the client sends first in its next session. Chance seldom hits
// that moment.
func breakAfterHandshake(link *cut.Proxy) {
	handshaken := false // the proxy calls one filter at a time
	link.FromComet(func(b []byte) int {
		handshaken = handshaken || bytes.Contains(b, []byte(`"supportedConnectionTypes"`))
		return len(b)
	})
	link.FromClient(func(b []byte) int {
		if !handshaken {
			return len(b)
		}
		go link.Cut()
		return 0
	})
}
