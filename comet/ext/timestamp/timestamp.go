// Package timestamp adds a field "timestamp" with the time to every message and reply that the comet sends, like
// CometD's TimestampExtension. Clients ignore it.
package timestamp

import (
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet"
)

// Layout is the time format of CometD's server, for [New].
const Layout = "Mon Jan 02 15:04:05 MST 2006"

// New returns the extension, for [comet.Server.AddExtension]. The layout is passed to [time.Time.Format]. The time is
// in the machine's time zone.
func New(layout string) comet.Extension { return newWithClock(layout, time.Now) }

func newWithClock(layout string, now func() time.Time) comet.Extension {
	return comet.Extension{
		Reply: func(m *comet.Message) bool {
			m.Reply.Timestamp = now().Format(layout)
			return true
		},
		Outgoing: func(_ *comet.Session, m *comet.Message) bool {
			m.Set("timestamp", bayeux.String(now().Format(layout)))
			return true
		},
	}
}
