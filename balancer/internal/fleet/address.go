package fleet

// If the address is the only key, nothing else leads a client to its session and its login. So an address has one server at a time, which
// depends on the fleet and never on the request: its usual server for as long as that holds its addresses, and otherwise a stand-in.

// isOnlyIP reports whether the address is the only key.
func (k Keys) isOnlyIP() bool { return k == Keys{IP: true} }

// usualRank ranks a server as if all were well.
func (c *Comet) usualRank() (rank int, weight uint64) {
	return int(c.tier.Load()), uint64(c.weight.Load())
}

// chooseByAddress returns the server of an address, or nil. ifAllWell ranks the servers for the usual one, and rankOf for any other.
func (o *routeOptions) chooseByAddress(s *Snapshot, address uint64, ifAllWell, rankOf rankFunc) *Comet {
	if o.keys.isOnlyIP() {
		if usual := chooseByHashAmong(s.Comets, address, ifAllWell); usual != nil && usual.assessment().holdsAddresses {
			return usual
		}
	}
	return chooseByHashAmong(s.Comets, address, rankOf)
}

// sessionServerOf returns the server for the Bayeux requests that are routed by this address, or nil.
func (o *routeOptions) sessionServerOf(s *Snapshot, address uint64) *Comet {
	return o.chooseByAddress(s, address, (*Comet).usualRank, o.sessionRank)
}

// HasBetterFor reports whether a new session of this address belongs at another server than c, by the state of the fleet.
func (f *Fleet) HasBetterFor(c *Comet, address uint64) bool {
	s, o := f.Snapshot(), f.currentRouteOptions()
	if !o.keys.isOnlyIP() {
		return s.HasBetter(c)
	}
	own := o.sessionServerOf(s, address)
	return own != nil && own != c
}
