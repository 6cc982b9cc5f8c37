// Package gaps lets a comet find out which messages of another comet it lacks, so that it can end the sessions that have missed them.
//
// A link misses what is published before it has subscribed, and what its former session had not delivered when it ended. The sending
// comet knows both, and says so in the field [Ext] of two replies:
//
//	to a handshake   {"session":"…","marks":[[count,stamp],…]}    see [Former]
//	to a subscribe   {"now":stamp,"last":[stamp,…]}                see [Preceding]
//
// The receiving comet keeps a [Ledger] for each sender. A channel has a gap if its last message before the subscription is no older than the first
// message that the link lacks. A session has missed that message if its subscribe was confirmed earlier.
//
// A [Stamp] is compared only with those of the same process, so the comets need no common clock. Where something is not known exactly,
// a gap is taken to be wider. That can end a session without need, but it spares none that has missed a message.
//
// The package has no goroutines. The lock of [Published] is a leaf.
package gaps

import (
	"math"
	"time"
)

// Ext is the name of the field in the ext of a comet's replies to a link.
const Ext = "halley.missed"

// TopicPrefix turns the topic of a component into a service channel. A subscribe to that has no effect, except for its [Preceding].
const TopicPrefix = "/service/oort/sent/"

// Stamp is a moment on this process's monotonic clock, in nanoseconds. Zero is earlier than every moment.
type Stamp int64

// Never is later than every moment.
const Never Stamp = math.MaxInt64

// origin lies so far back that stamps are also positive in the virtual time of tests.
var origin = time.Now().Add(-100 * 365 * 24 * time.Hour)

// Now returns the present moment.
func Now() Stamp { return Stamp(time.Since(origin)) }

// StampOf converts a time of this process.
func StampOf(t time.Time) Stamp { return Stamp(t.Sub(origin)) }
