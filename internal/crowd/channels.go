package crowd

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/halleycomet/halley/bayeux"
)

// Channels says which channels a run may use. It is a pattern or a channel:
//
//	/chat/**     the rooms are /chat/RUN/0, /chat/RUN/1 and so on
//	/chat/*      the rooms are /chat/RUN-0, /chat/RUN-1 and so on
//	/chat/test   a single room is that very channel; several rooms are named as for /chat/test/**
type Channels string

// Validate checks that messages on these channels would be broadcast.
func (c Channels) Validate() error {
	sample := c.Named("run", "0")
	isBroadcast := bayeux.ValidChannel(string(c)) && bayeux.KindOf(sample) == bayeux.Broadcast
	isPlain := !strings.ContainsAny(sample, `*"\`) && !strings.Contains(sample, "//") // names are written into JSON as they are
	if !isBroadcast || !isPlain {
		return fmt.Errorf("%q is not a broadcast channel or pattern, like /chat/test or /chat/*", c)
	}
	return nil
}

// Room returns the channel of one of a run's rooms.
func (c Channels) Room(run string, index, rooms int) string {
	if rooms == 1 && !strings.HasSuffix(string(c), "*") {
		return string(c)
	}
	return c.Named(run, strconv.Itoa(index))
}

// Named returns a channel that belongs to one run.
func (c Channels) Named(run, name string) string {
	if parent, ok := strings.CutSuffix(string(c), "/*"); ok {
		return parent + "/" + run + "-" + name
	}
	return strings.TrimSuffix(string(c), "/**") + "/" + run + "/" + name
}

// Pattern returns a channel or pattern that covers the rooms of any run.
func (c Channels) Pattern(rooms int) string {
	if rooms == 1 || strings.HasSuffix(string(c), "*") {
		return string(c)
	}
	return string(c) + "/**"
}
