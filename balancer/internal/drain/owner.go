package drain

import (
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/tunnel"
	"github.com/halleycomet/halley/internal/web/movewire"
)

// Owner is all that this package needs of the balancer. Its methods are called from any goroutine.
type Owner interface {
	// Settings returns the settings in force.
	Settings() Settings
	// Progress sums up the drains of the comets with these names, for the other balancers.
	Progress(names []string) map[string]Progress
	// CountMoved counts a client that has left c in the metrics. It must take no lock.
	CountMoved(c *fleet.Comet, how Method)

	// SharesSessions reports whether other comets can go on with the sessions of c, so that its clients need not handshake.
	SharesSessions(c *fleet.Comet) bool
	// SessionsPerSecond estimates how many sessions c can begin in a second.
	SessionsPerSecond(c *fleet.Comet) float64

	// Tunnels returns the tunnels to c, and ClientOf the client in one of them.
	Tunnels(c *fleet.Comet) *tunnel.Set
	ClientOf(t tunnel.Closer) TunnelClient

	// EndIdlePolls has c answer up to most of the polls that were sent by a time, and returns their number. It ends none
	// unless that is certain to lose no message.
	EndIdlePolls(c *fleet.Comet, most int, sentBy time.Time) int
	// EndAllPolls ends the polls that c holds. With keepsSessions, it leaves those alone that c cannot be asked to answer.
	EndAllPolls(c *fleet.Comet, keepsSessions bool)

	// Release asks c to give up a session, and waits for the answer. isSilent reports that c may only be paused or busy.
	Release(c *fleet.Comet, clientID string, mayPutOff bool) (result movewire.Result, isSilent bool)
	// Report asks c what has become of its released sessions, and waits for the answer. The result is empty if none comes.
	Report(c *fleet.Comet) movewire.Result
}

// Settings are those of the balancer that drains use.
type Settings struct {
	DrainTime       time.Duration
	DrainRate       int           // clients per second
	RebalanceAfter  time.Duration // 0 turns automatic rebalancing off
	HasSeveralPaths bool          // A browser may have sessions at several Bayeux endpoints.
}

// Socket is any comparable value that identifies a WebSocket which stays open when its client moves. It is nil for any other client.
type Socket any

// TunnelClient describes the client in a tunnel.
type TunnelClient struct {
	Socket     Socket
	Identity   Identity // from [Manager.Identify]
	Browser    Key
	HasSession bool
	// SharesSession is [Owner.SharesSessions] for the tunnel's own comet, which may be a predecessor of the one that drains.
	SharesSession bool
	// IsUnmovable says that the client cannot be sent to a comet of the balancer's choice.
	IsUnmovable bool
	// MayPoll says that the client uses a session without having sent a handshake or a connect in this tunnel.
	MayPoll bool
}
