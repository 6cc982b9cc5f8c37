package demopage

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

// fault is the latest disruption, to which the clients' losses are attributed.
type fault struct {
	number      int    // 0: none has happened
	description string // empty: nobody pressed a button for it
	actions     []string
	began       time.Time
	last        time.Time     // when a button was pressed, or a client lost its comet
	silent      time.Duration // longest time in which no number could be published
}

// A fault has at most maxActions button presses. Its description lists the first maxActionsNamed.
const (
	maxActions      = 100
	maxActionsNamed = 3
)

// setActions sets the fault's actions and description.
func (f *fault) setActions(actions []string) {
	f.actions, f.description = actions, strings.Join(actions[:min(maxActionsNamed, len(actions))], ", ")
	if more := len(actions) - maxActionsNamed; more > 0 {
		f.description += ", and " + strconv.Itoa(more) + " more"
	}
}

// lossWindow is the time after which a further loss counts as a new fault.
const lossWindow = 10 * time.Second

// actionWindow is the time within which consecutive button presses count as one fault.
const actionWindow = 2 * time.Second

// causeFault applies do to a comet. It records the fault first, so that losses during the call are attributed to
// it.
func (s *Show) causeFault(what, name string, do func(string) error) error {
	s.mu.Lock()
	before := s.fault
	s.mu.Unlock()
	pressed := s.recordAction(what)
	err := do(name)
	if err != nil {
		s.removeAction(what, before)
		return err
	}
	comets := s.fleet.Comets()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.markStranded(comets, pressed) // count from the button press, since stopping a comet takes time
	return nil
}

// markStranded marks the clients whose comet is gone as having lost it at since. Long-polling clients notice late
// themselves, because the balancer holds their polls for a while if there is no comet at all. It is called
// with mu held.
func (s *Show) markStranded(comets []Comet, since time.Time) {
	for _, v := range s.visitors {
		switch gone := v.connected && v.session != "" && s.cometOf(comets, v.session) < 0; {
		case !gone:
			v.strandedAt = time.Time{}
		case v.strandedAt.IsZero(), v.strandedAt.After(since):
			v.strandedAt = since
		}
	}
}

// removeAction removes a failed action from the fault. Other buttons may have been pressed meanwhile.
func (s *Show) removeAction(what string, before fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, action := range slices.Backward(s.fault.actions) {
		if action != what {
			continue
		}
		if len(s.fault.actions) == 1 {
			s.fault = before
		} else {
			s.fault.setActions(slices.Concat(s.fault.actions[:i], s.fault.actions[i+1:]))
		}
		return
	}
}

// recordAction notes that a comet's clients are about to lose it, and when. Several buttons pressed in a row are one fault.
func (s *Show) recordAction(what string) time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	had := s.fault.actions
	if len(had) == 0 || len(had) == maxActions || now.Sub(s.fault.last) >= actionWindow {
		s.fault, had = fault{number: s.fault.number + 1, began: now}, nil
	}
	s.fault.setActions(slices.Concat(had, []string{what}))
	s.extendFault(now)
	return now
}

// extendFault notes that the fault goes on, and wakes the publisher. It is called with mu held.
func (s *Show) extendFault(now time.Time) {
	s.fault.last = now
	select {
	case s.faulted <- struct{}{}:
	default:
	}
}

// recordCometLoss notes that a client has lost its comet, and returns the fault to which that belongs. It is called with mu held.
func (s *Show) recordCometLoss(now time.Time) int {
	if s.fault.number == 0 || now.Sub(s.fault.last) > lossWindow {
		s.fault = fault{number: s.fault.number + 1, began: now}
		if s.isRebalancing != nil && s.isRebalancing() {
			s.fault.description = "The balancer evened out the load"
		}
	}
	s.extendFault(now)
	return s.fault.number
}

// recordPublishOutage records a period, ending now, in which no number was accepted. If a fault also cut off the
// publisher, this explains why clients missed little despite a long absence.
func (s *Show) recordPublishOutage(now time.Time, lasted time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if lasted >= 4*publishInterval && s.fault.number > 0 && now.Sub(s.fault.last) <= lasted+publishInterval {
		s.fault.silent = max(s.fault.silent, lasted)
	}
}

// faultReport is what the last fault did to the clients of this process.
type faultReport struct {
	What   string            `json:"what"`
	Ago    float64           `json:"ago_ms"`    // since it began; 0: there was none
	Last   float64           `json:"last_ms"`   // since the last button, or loss of a comet, that belongs to it
	Silent float64           `json:"silent_ms"` // longest time in which nothing could be published
	Kinds  []transportReport `json:"kinds"`
}

// transportReport summarises the clients of one transport.
type transportReport struct {
	Transport string  `json:"transport"`
	Clients   int     `json:"clients"`   // if any were hit, excludes those added after the fault
	Hit       int     `json:"hit"`       // they lost their comet
	Away      int     `json:"away"`      // they have no new comet yet
	Moved     int     `json:"moved"`     // not hit, because their sessions went on at another comet
	Median    float64 `json:"median_ms"` // until they were back
	Worst     float64 `json:"worst_ms"`
	Missed    int64   `json:"missed"` // by all, since the fault
	Caught    int64   `json:"caught"` // published while a client was away, and received by it later
}

// reportFault sums up the last fault. It is called with mu held, after markStranded.
func (s *Show) reportFault() faultReport {
	r := faultReport{What: s.fault.description, Kinds: []transportReport{}}
	if s.fault.number > 0 {
		r.Ago, r.Last, r.Silent = toMillis(time.Since(s.fault.began)), toMillis(time.Since(s.fault.last)), toMillis(s.fault.silent)
	}
	for _, t := range transports {
		m, took, later := transportReport{Transport: string(t)}, []time.Duration(nil), 0
		for _, v := range s.visitors {
			if v.transport != t {
				continue
			}
			m.Clients++
			if v.countedIn == s.fault.number {
				m.Missed += v.missed
				m.Caught += v.caught
			}
			switch {
			case !v.strandedAt.IsZero(), !v.connected && v.fault != 0: // whichever fault it was that took its comet
				m.Hit++
				m.Away++
			case v.connected && v.fault != 0 && v.fault == s.fault.number:
				m.Hit++
				took = append(took, v.recoveryTime)
			case v.movedIn != 0 && v.movedIn == s.fault.number:
				m.Moved++
			case v.addedAfterFault == s.fault.number:
				later++
			}
		}
		if m.Hit > 0 {
			m.Clients -= later
		}
		slices.Sort(took)
		if len(took) > 0 {
			m.Median, m.Worst = toMillis(took[(len(took)-1)/2]), toMillis(took[len(took)-1])
		}
		if m.Clients > 0 {
			r.Kinds = append(r.Kinds, m)
		}
	}
	return r
}

func toMillis(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
