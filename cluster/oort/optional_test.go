package oort

import (
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/comet"
)

var (
	_ sendingComet    = (*comet.Server)(nil)
	_ queueingComet   = (*comet.Server)(nil)
	_ senderComet     = (*comet.Server)(nil)
	_ standingComet   = (*comet.Server)(nil)
	_ storeComet      = (*comet.Server)(nil)
	_ standingMembers = (*cluster.Cluster)(nil)
	_ syncedMembers   = (*cluster.Cluster)(nil)
)
