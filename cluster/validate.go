package cluster

import (
	"fmt"
	"math"
	"net"
	"net/netip"
	"strconv"
	"time"

	"github.com/halleycomet/halley/internal/invalid"
)

const labelMax = 255

// Validate reports all bad fields at once, each by name.
func (c *Config) Validate() error {
	var errs invalid.Errors
	c.validateNode(&errs)
	c.validateAddresses(&errs)
	for i, k := range c.Keys {
		if n := len(k); n != 16 && n != 24 && n != 32 {
			errs.Add("Keys", invalid.Entry(i+1, fmt.Errorf("key %d has %d bytes, not 16, 24 or 32", i+1, n)))
		}
	}
	if len(c.Label) > labelMax {
		errs.Addf("Label", "is %d bytes long; the maximum is %d", len(c.Label), labelMax)
	}
	c.validateTimings(&errs)
	return errs.Err()
}

func (c *Config) validateNode(errs *invalid.Errors) {
	errs.Add("Name", checkName(c.Name))
	errs.Add("Tag", checkTag(c.Tag))
	if c.Role != RoleComet && c.Role != RoleBalancer {
		errs.Addf("Role", "%q is neither %q nor %q", c.Role, RoleComet, RoleBalancer)
	}
	if c.URL != "" || c.Role == RoleComet {
		errs.Add("URL", checkURL(c.URL))
	}
	worst := Node{
		Name: c.Name, Tag: c.Tag, Role: c.Role, URL: c.URL,
		State: Leaving, Load: math.MaxInt32, Started: time.Now(),
	}
	if n := len(encodeMeta(worst)); n > metaMax {
		errs.Addf("URL", "Name, Tag and URL take %d bytes of metadata; the maximum is %d", n, metaMax)
	}
}

func (c *Config) validateAddresses(errs *invalid.Errors) {
	host, _, err := splitAddr(c.Bind, 0)
	switch {
	case err != nil:
		errs.Add("Bind", err)
	case isUnspecifiedHost(host) && c.Advertise == "":
		errs.Addf("Advertise", "required, because other nodes cannot connect to the address in Bind, %q", c.Bind)
	}
	if c.Advertise != "" {
		host, _, err := splitAddr(c.Advertise, 0)
		if err == nil && isUnspecifiedHost(host) {
			err = fmt.Errorf("other nodes cannot connect to %q", c.Advertise)
		}
		errs.Add("Advertise", err)
	}
	errs.Each("Join", c.Join, func(entry string) error {
		host, _, err := splitAddr(entry, 1)
		if err == nil && host == "" {
			err = fmt.Errorf("%q has no host", entry)
		}
		return err
	})
}

func (c *Config) validateTimings(errs *invalid.Errors) {
	for _, d := range []struct {
		field string
		value time.Duration
	}{
		{"ProbeInterval", c.ProbeInterval}, {"ProbeTimeout", c.ProbeTimeout},
		{"GossipInterval", c.GossipInterval}, {"SyncInterval", c.SyncInterval},
		{"DeadGossip", c.DeadGossip}, {"StreamTimeout", c.StreamTimeout},
		{"RejoinInterval", c.RejoinInterval}, {"SyncedTimeout", c.SyncedTimeout},
		{"LoadInterval", c.LoadInterval}, {"LeaveTimeout", c.LeaveTimeout},
		{"DoubleAfter", c.DoubleAfter},
	} {
		if d.value <= 0 {
			errs.Addf(d.field, "%v is not positive", d.value)
		}
	}
	if c.ProbeTimeout >= c.ProbeInterval && c.ProbeInterval > 0 {
		errs.Addf("ProbeTimeout", "%v is not less than ProbeInterval, %v", c.ProbeTimeout, c.ProbeInterval)
	}
	for _, n := range []struct {
		field string
		value int
	}{
		{"SuspicionMult", c.SuspicionMult}, {"MaxSlowdown", c.MaxSlowdown},
		{"GoneLimit", c.GoneLimit}, {"MaxStreams", c.MaxStreams},
	} {
		if n.value < 1 {
			errs.Addf(n.field, "%d is not positive", n.value)
		}
	}
}

// splitAddr takes "host:port" apart; the port must be a number of at least minPort.
func splitAddr(addr string, minPort int) (host string, port int, err error) {
	host, text, err := net.SplitHostPort(addr)
	if err != nil {
		return "", 0, fmt.Errorf("%q is not host:port", addr)
	}
	port, err = strconv.Atoi(text)
	if err != nil || port < minPort || port > math.MaxUint16 {
		return "", 0, fmt.Errorf("%q: port %q is not %d to 65535", addr, text, minPort)
	}
	return host, port, nil
}

func isUnspecifiedHost(host string) bool {
	ip, err := netip.ParseAddr(host)
	return host == "" || err == nil && ip.IsUnspecified()
}
