package peer

import (
	"slices"
	"strings"

	"github.com/halleycomet/halley/e2e/internal/delivery"
)

// Reader returns a record of the client's sessions and numbered messages, from its start on. A numbered message on any
// other channel than these fails the test.
func (c *Client) Reader(channels ...string) *delivery.Reader {
	r := &delivery.Reader{Name: c.Name}
	mark := 0
	r.Source = func() {
		for _, e := range c.after(mark) {
			mark++
			switch {
			case e.Event == "handshake" && e.OK:
				r.BeginSession()
			case e.Event == "broken" && strings.Contains(e.Error, "Timeout"):
				r.AllowAnyOrder()
			case e.Event == "message" && r.Hear(e.Data) && !slices.Contains(channels, e.Channel):
				c.tb.Errorf("%s got %.100s on %s, which is for another client", c.Name, e.Data, e.Channel)
			}
		}
	}
	return r
}
