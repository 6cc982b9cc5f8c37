package comet

import "testing"

func TestOverNetHTTPOnLinux(t *testing.T) {
	t.Parallel()
	t.Run("half-closed", TestHalfClosed)
	t.Run("reset connection", TestPublishOfAResetConnection)
	t.Run("reset between publishes", TestResetBetweenTwoPublishes)
}
