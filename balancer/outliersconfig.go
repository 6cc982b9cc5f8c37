package balancer

import (
	"time"

	"github.com/halleycomet/halley/internal/invalid"
)

// Outliers configures how failed requests reveal a bad comet, in addition to health checks, and how many
// comets may be out of use at a time. None of this applies to a comet that refuses connections: it is down
// at once.
type Outliers struct {
	// PassiveFailures is how many clients must see a comet fail within PassiveWindow to make it suspect.
	// Failures are connections that hang or break, invalid or late answers, and the statuses 500, 502, 503 and
	// 504. Each client counts once, and one address can contribute at most half of the count. A suspect comet
	// is checked at once. Default 5; 0 disables this.
	PassiveFailures int

	// PassiveWindow is how long a failure counts towards PassiveFailures. Default 10 s.
	PassiveWindow time.Duration

	// MaxEjected is the maximum percentage of comets that may be down because of failed checks or hanging connections,
	// or suspect because of PassiveFailures. The resulting number of comets is rounded up, to at least one. When more
	// fail at the same time, the cause may be this balancer's own network. A comet that would exceed the limit becomes
	// suspect instead of down, and keeps its sessions. Default 50.
	MaxEjected int
}

// DefaultOutliers returns the defaults described with the fields.
func DefaultOutliers() Outliers {
	return Outliers{PassiveFailures: 5, PassiveWindow: 10 * time.Second, MaxEjected: 50}
}

// maxPassiveFailures limits how many clients are remembered for each comet.
const maxPassiveFailures = 100

func (o *Outliers) validate() error {
	var errs invalid.Errors
	if o.PassiveFailures < 0 || o.PassiveFailures > maxPassiveFailures {
		errs.Addf("passive-failures", "%d is not between 0 and %d", o.PassiveFailures, maxPassiveFailures)
	}
	if o.PassiveWindow <= 0 {
		errs.Addf("passive-window", "%v is not positive", o.PassiveWindow)
	}
	if o.MaxEjected < 0 || o.MaxEjected > 100 {
		errs.Addf("max-ejected", "%d is not between 0 and 100 percent", o.MaxEjected)
	}
	return errs.Err()
}
