package fleet

import (
	"cmp"
	"maps"
	"slices"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// Snapshot is the set of comets known at one moment. The set is immutable, but each comet's state and
// load are always current.
type Snapshot struct {
	// Ready is set once the first gossip sync and the first round of checks have ended. Until then no
	// comet is considered dead.
	Ready bool

	// Comets are those that are there, in any state but Gone, ordered by name.
	Comets []*Comet

	// HasSuspect says that one of them was suspect when the snapshot was taken. Each change of state makes a new one.
	HasSuspect bool

	// hasFailedAddress says that one of them keeps failing the clients at some address.
	hasFailedAddress bool

	// byTag finds an incarnation, including recently gone ones.
	byTag map[sticky.Tag]*Comet

	// byNameTag finds the newest incarnation of a name, gone or not. A comet that is
	// listed and gossips is found by both of its names.
	byNameTag map[sticky.Tag]*Comet

	// byLabel finds a comet by its name in the list or the gossip.
	byLabel map[string]*Comet
}

// NumAccepting counts the comets that get new sessions: those of the lowest rank.
func (s *Snapshot) NumAccepting() int {
	n, lowest := 0, worstRank
	for _, c := range s.Comets {
		switch rank, weight := workSession.rank(c); {
		case weight == 0 || rank > lowest:
		case rank < lowest:
			n, lowest = 1, rank
		default:
			n++
		}
	}
	return n
}

// NotAccepting returns the comets that get no new sessions, at all or because another ranks better.
func (s *Snapshot) NotAccepting() []*Comet { return s.outrankedAt(workSession.rank) }

// outrankedAt returns the comets that are barred or have a better one. It finds the best rank only once, because it runs
// for each snapshot, and a balancer that starts takes a snapshot for each comet.
func (s *Snapshot) outrankedAt(rankOf rankFunc) (outranked []*Comet) {
	best := worstRank
	for _, c := range s.Comets {
		rank, _ := rankOf(c)
		best = min(best, rank)
	}
	for _, c := range s.Comets {
		if rank, _ := rankOf(c); rank == worstRank || rank > best {
			outranked = append(outranked, c)
		}
	}
	return outranked
}

// HasBetter reports whether any comet ranks better than c for new sessions.
func (s *Snapshot) HasBetter(c *Comet) bool { return s.hasBetterAt(workSession.rank, c) }

func (s *Snapshot) hasBetterAt(rankOf rankFunc, c *Comet) bool {
	own, _ := rankOf(c)
	return slices.ContainsFunc(s.Comets, func(other *Comet) bool {
		rank, _ := rankOf(other)
		return rank < own
	})
}

// LetsUsersInBeside reports whether the clients of the servers with a name have somewhere else to go.
func (s *Snapshot) LetsUsersInBeside(name string) bool {
	return slices.ContainsFunc(s.Comets, func(c *Comet) bool { return c.Name != name && c.LetsUsersIn() })
}

// CanTakeClientsOf reports whether the clients of a server can be moved now. One that is leaving cannot wait, so any other will do.
func (s *Snapshot) CanTakeClientsOf(c *Comet) bool {
	if c.isLeaving.Load() {
		return s.NumAccepting() > 0
	}
	return s.LetsUsersInBeside(c.Name)
}

// publishSnapshot swaps the snapshot and wakes those who wait for a change. The caller holds
// mu.
func (f *Fleet) publishSnapshot() {
	if f.roster == nil {
		f.roster = f.newRoster()
	}
	s := new(*f.roster)
	s.byTag = maps.Clone(s.byTag)
	allChecked := !slices.ContainsFunc(s.Comets, func(c *Comet) bool { return !c.checked })
	f.ready = f.ready || (f.synced && f.listed && allChecked)
	s.Ready = f.ready
	for _, c := range s.Comets {
		s.HasSuspect = s.HasSuspect || c.Is(lifecycle.Suspect)
		s.hasFailedAddress = s.hasFailedAddress || c.assessment().hasFailedAddress
		if known := s.byTag[c.checkedTag]; c.checkedTag != "" && (known == nil || c.isBetterAddress(known)) {
			s.byTag[c.checkedTag] = c
		}
	}
	f.snap.Store(s)
	close(f.change)
	f.change = make(chan struct{})
}

// newRoster returns the part of a snapshot that depends only on which comets there are, and on their names. Snapshots share it,
// because each new comet soon changes its state, and a long list would otherwise be sorted once for each entry. The caller holds mu.
func (f *Fleet) newRoster() *Snapshot {
	s := &Snapshot{
		Comets:    f.sortedComets(),
		byTag:     make(map[sticky.Tag]*Comet),
		byLabel:   make(map[string]*Comet),
		byNameTag: make(map[sticky.Tag]*Comet),
	}
	// The later win: the living over the dead, the newer over the older, and a name
	// over the URL under which the same comet is or was listed.
	for _, cs := range [][]*Comet{f.tombstones, s.Comets} {
		for _, c := range cs {
			s.byNameTag[c.urlTag] = c
			if c.Tag != "" {
				s.byTag[c.Tag] = c
			}
		}
		for _, c := range cs {
			s.byNameTag[c.NameTag] = c
		}
	}
	for _, c := range s.Comets {
		s.byLabel[cmp.Or(c.label, c.Name)] = c
	}
	return s
}

// isBetterAddress reports whether a comet that is known under two addresses is better reached as c. If its sessions went to
// an address that drains, they would be told to move for ever.
func (c *Comet) isBetterAddress(other *Comet) bool {
	own, _ := workSession.rank(c)
	others, _ := workSession.rank(other)
	outranksListed := !other.Gossips && own < others
	return c.IsAlive() && (!other.IsAlive() || outranksListed)
}

// sortedComets lists the comets that are not gone by name, the older incarnation first.
// The caller holds mu.
func (f *Fleet) sortedComets() []*Comet {
	comets := make([]*Comet, 0, len(f.comets))
	for _, c := range f.comets {
		comets = append(comets, c)
	}
	slices.SortFunc(comets, func(a, b *Comet) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), a.started.Compare(b.started), cmp.Compare(a.Tag, b.Tag))
	})
	return comets
}
