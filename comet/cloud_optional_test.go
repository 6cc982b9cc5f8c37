package comet

import "github.com/halleycomet/halley/cluster/oort"

var (
	_ readyCloud        = (*oort.Cloud)(nil)
	_ startingCloud     = (*oort.Cloud)(nil)
	_ subscriptionCloud = (*oort.Cloud)(nil)
	_ isolationCloud    = (*oort.Cloud)(nil)
)
