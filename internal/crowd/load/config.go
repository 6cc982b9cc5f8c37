package load

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"time"

	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/invalid"
	"github.com/halleycomet/halley/internal/metafields"
)

// Transport is how clients and publishers are connected.
type Transport = crowd.Transport

// The transports, by their Bayeux names.
const (
	WebSocket   = crowd.WebSocket
	LongPolling = crowd.LongPolling
)

// Config says what a run does. Begin with [DefaultConfig]; names in brackets are the settings of `comet
// load`.
type Config struct {
	// URL is the server's Bayeux endpoint, including the path: http, https, ws or wss. No default.
	URL string

	// TLS [ca-file] has the authorities to trust, for https and wss. Default: those of
	// the system.
	TLS *tls.Config

	// Token is sent on every connection as Authorization: Bearer. Default: none.
	Token string

	// Fields [fields] are added to each /meta/ message. Default: none.
	Fields *metafields.Template

	// Header [header] is sent on every connection. Default: none.
	Header http.Header

	// Transport [transport] of clients and publishers. Default WebSocket.
	Transport Transport

	// Clients [clients] is how many subscribe. Default 100.
	Clients int

	// Subscribers makes the subscribers behave like Halley's browser client. Only benchmarks set it. Default: they
	// use no extension.
	Subscribers crowd.Imitation

	// Frozen [frozen] is the number of extra clients that subscribe and then stop reading. Before the load
	// begins, they alone are sent 8 MiB, more than a connection can buffer, so later messages queue in the
	// server for as long as it keeps these clients. Their losses are not counted: they are there to show
	// their effect on the other clients. Default 0.
	Frozen int

	// Fallback replaces Transport with long-polling if the server accepts no WebSockets. Default off.
	Fallback bool

	// Channels [channel] says which channels to use. Default /load/**.
	Channels crowd.Channels

	// Rooms [rooms] is the number of channels that clients are spread over. Default 1.
	Rooms int

	// Publishers [publishers] is how many sessions publish. Room i uses publisher i % Publishers, so
	// publishers beyond the number of rooms would be idle. Default 1.
	Publishers int

	// Rate [rate] is how many messages a second are published in all, over the rooms in
	// turn. Default 10.
	Rate float64

	// Window [window] selects a closed loop instead, with this many messages in flight per room. Default 0,
	// which publishes at Rate.
	Window int

	// Size [size] is the length of a message's data as JSON. Bytes, at least 64;
	// default 100.
	Size int

	// Duration [duration] is how long to measure. 0 publishes nothing beyond the waves: the clients then
	// only wait. Default 10 s.
	Duration time.Duration

	// WarmUp [warm-up] is how long to publish before measuring. Default 2 s.
	WarmUp time.Duration

	// Waves [waves] is how many times one message is sent to all clients at once before the warm-up. Memory
	// is read after each wave. Default 0.
	Waves int

	// Settle [settle] is the pause after all clients have connected, and before the memory is read after a
	// wave. Default 2 s.
	Settle time.Duration

	// AtOnce [at-once] is how many clients open their sessions at the same time.
	// Default 50.
	AtOnce int

	// Timeout [timeout] is how long an answer may take beyond the time for which
	// the server was asked to wait, how long a wave may take, and how long a message in a
	// closed loop is waited for. Default 10 s.
	Timeout time.Duration

	// PID [pid] is the server's process, whose memory and processor time are read. 0,
	// the default, reads none. Linux only.
	PID int

	// ProxyPID is the process of a proxy in front of the server, whose CPU time is read too. Only benchmarks set it.
	// 0, the default, reads none. Linux only.
	ProxyPID int

	// Log, if not nil, is called with one line at the start of each phase.
	Log func(line string)
}

// DefaultConfig lacks only the URL.
func DefaultConfig() Config {
	return Config{
		Transport:  WebSocket,
		Clients:    100,
		Channels:   "/load/**",
		Rooms:      1,
		Publishers: 1,
		Rate:       10,
		Size:       100,
		Duration:   10 * time.Second,
		WarmUp:     2 * time.Second,
		Settle:     2 * time.Second,
		AtOnce:     50,
		Timeout:    10 * time.Second,
	}
}

// Validate reports all mistakes at once, each beginning with its setting. The URL is checked by [Run],
// since it is not a setting.
func (c *Config) Validate() error {
	var errs invalid.Errors
	count := func(setting string, n, least, most int) {
		if n < least || n > most {
			errs.Addf(setting, "%d is not between %d and %d", n, least, most)
		}
	}
	period := func(setting string, d, least time.Duration) {
		if d < least || d > 24*time.Hour {
			errs.Addf(setting, "%v is not between %v and 24h", d, least)
		}
	}
	if c.Transport != WebSocket && c.Transport != LongPolling {
		errs.Addf("transport", "%q is not one of %s, %s", c.Transport, WebSocket, LongPolling)
	}
	if err := c.Channels.Validate(); err != nil {
		errs.Addf("channel", "%v", err)
	}
	count("clients", c.Clients, 1, crowd.MaxClients)
	count("frozen", c.Frozen, 0, 10_000)
	count("rooms", c.Rooms, 1, max(1, c.Clients))
	count("publishers", c.Publishers, 1, max(1, c.Rooms))
	if c.Rate <= 0 || c.Rate > 1e6 {
		errs.Addf("rate", "%v is out of range; it must be above 0 and at most 1000000", c.Rate)
	}
	count("window", c.Window, 0, 1<<16)
	count("size", c.Size, crowd.MinSize, 1<<24)
	period("duration", c.Duration, 0)
	period("warm-up", c.WarmUp, 0)
	count("waves", c.Waves, 0, 1000)
	period("settle", c.Settle, 0)
	count("at-once", c.AtOnce, 1, 10_000)
	period("timeout", c.Timeout, time.Millisecond)
	if c.PID < 0 {
		errs.Addf("pid", "%d is not a process ID", c.PID)
	}
	return errs.Err()
}

// reservedDescriptors is the number of file descriptors set aside for uses other than clients.
const reservedDescriptors = 32

// descriptorsNeeded is how many connections the run has at most.
func (c *Config) descriptorsNeeded() int {
	publishers := c.Publishers
	if c.Transport == LongPolling {
		publishers *= 2
		// Disconnects need their own connections, since the clients' connections hold polls.
		publishers += c.AtOnce
	}
	return c.Clients + c.Frozen + publishers + reservedDescriptors
}

// checkDescriptors returns an error if the run needs more file descriptors than are free.
func (c *Config) checkDescriptors(free int) error {
	need := c.descriptorsNeeded()
	if need <= free {
		return nil
	}
	most := free - (need - c.Clients)
	if most < 1 {
		return fmt.Errorf("%d clients need %d open files, but this process may open only %d more; raise ulimit -n", c.Clients, need, free)
	}
	return fmt.Errorf("%d clients need %d open files, but this process may open only %d more; raise ulimit -n or use at most %d clients", c.Clients, need, free, most)
}
