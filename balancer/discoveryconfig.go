package balancer

import (
	"net"
	"time"

	"github.com/halleycomet/halley/internal/invalid"
)

// Discovery says where to find comets that do not gossip, in addition to [Config.Comets].
type Discovery struct {
	// CometsFile is a file that lists comets in the format of [Config.Comets], one per line; # begins a comment. It may
	// also be a YAML sequence of such strings, or of mappings with url, name, weight, backup and family. It is checked
	// for changes every second. A file that cannot be used, or lists no comet, changes nothing. To update it, write a
	// new file and rename it over the old one. Changing the path needs a restart. Default none.
	CometsFile string `reload:"restart"`

	// DNSInterval is the pause between two lookups of a name, give or take 10 %. New comets are
	// used at once. A missing comet is drained when the next answer lacks it, too. No answer, or an
	// empty one, changes nothing. Default 5 s.
	DNSInterval time.Duration

	// DNSServer is the name server to ask, as host:port. Needs a restart. Default empty: that of
	// the system.
	DNSServer string `reload:"restart"`
}

// DefaultDiscovery returns the defaults described with the fields.
func DefaultDiscovery() Discovery { return Discovery{DNSInterval: 5 * time.Second} }

func (d *Discovery) validate() error {
	var errs invalid.Errors
	if d.DNSInterval <= 0 {
		errs.Addf("dns-interval", "%v is not positive", d.DNSInterval)
	}
	if d.DNSServer != "" {
		if host, port, err := net.SplitHostPort(d.DNSServer); err != nil || host == "" || port == "" {
			errs.Addf("dns-server", "%q is not an address like 10.0.0.2:53", d.DNSServer)
		}
	}
	return errs.Err()
}
