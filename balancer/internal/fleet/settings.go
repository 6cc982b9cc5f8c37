package fleet

import (
	"time"

	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/internal/net/discovery"
)

// Settings are the parts of the configuration that the fleet goes by. A reload makes new ones.
type Settings struct {
	// Membership.
	Listed      []discovery.Entry // listed comets, which may also gossip
	DNSInterval time.Duration     // between two lookups of a name in the list
	LeaveTime   time.Duration     // how long an unlisted comet is kept for its clients

	// Health.
	Check           healthcheck.Kind
	CheckInterval   time.Duration // for a healthy comet
	RecheckInterval time.Duration // for a comet that is down or suspect
	Fall, Rise      int           // checks in a row after which a comet is down, or healthy again
	PassiveFailures int           // clients that must see a failure within PassiveWindow to make a comet suspect; 0 disables this
	PassiveWindow   time.Duration
	MaxEjected      int // percent of the comets that may be left out without proof

	// Routing.
	Place     Place
	Keys      Keys
	Prefixes  Prefixes      // how many bits of a client's address are used
	SlowStart time.Duration // ramp-up time of a newly healthy comet
	Learnt    bool          // clientIds without a tag are looked up, too

	SharedSessions bool // listed servers can go on with each other's sessions
}

// Place says where a new session goes.
type Place string

const (
	// PlaceAuto: by load where the client can be bound by a cookie, by IP where it cannot.
	PlaceAuto Place = "auto"
	// PlaceLoad: every handshake that can be bound by a cookie goes by load, also one of
	// Faye's. A cookieless WebSocket upgrade still goes by IP.
	PlaceLoad Place = "load"
	// PlaceIP: every new session goes by the address of its client.
	PlaceIP Place = "ip"
)

// Keys says which keys of stickiness are in use, in their order.
type Keys struct {
	// ClientID routes by the tag in the clientId of a message (own comets only).
	ClientID bool
	// Cookie routes by the tag in the browser cookie, and mints that cookie.
	Cookie bool
	// IP routes what has no other key by the address of the client.
	IP bool
}
