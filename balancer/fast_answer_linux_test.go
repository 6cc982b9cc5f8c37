package balancer

import "testing"

func TestLoopCountsASlowClientUntilItLeaves(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	b, conn := startWithSlowClient(t, quickConfig())
	b.untilFast("the response is being written", writes)
	b.mustBeConsistent()
	conn.Close()
	b.until("the client has left", func() bool { return b.fast.len() == 0 })
	b.mustBeConsistent()
}
