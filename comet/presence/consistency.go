package presence

import (
	"errors"
	"maps"
)

// consistencyCheck reports whether the tables that are kept up step by step are what a count from the beginning gives.
func (p *Presence) consistencyCheck() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	sessions := map[*stay]int{}
	for _, s := range p.seats {
		sessions[s]++
	}
	want := &Presence{rooms: map[string]map[string]int{}, perUser: map[string]int{}}
	ending := 0
	for k, s := range p.stays {
		if s.sessions != sessions[s] || (s.sessions == 0) != (s.place != nil) {
			return errors.New("presence: a stay has miscounted its sessions")
		}
		if s.place != nil {
			ending++
		}
		_, user := k.split()
		want.addPairLocked(k)
		want.perUser[user]++
		want.bytes += k.size()
	}
	for _, part := range p.parts {
		for k := range part {
			want.addPairLocked(k)
		}
	}
	for k := range p.orphans {
		want.addPairLocked(k)
	}
	switch {
	case !maps.EqualFunc(p.rooms, want.rooms, maps.Equal) || p.pairs != want.pairs:
		return errors.New("presence: the rooms are not the sum of stays, parts and orphans")
	case !maps.Equal(p.perUser, want.perUser) || p.bytes != want.bytes || p.ending.Len() != ending:
		return errors.New("presence: the stays are miscounted")
	}
	return nil
}
