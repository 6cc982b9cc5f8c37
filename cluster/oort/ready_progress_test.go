package oort

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// The peer subscribes at its own pace, and says nothing of how many channels it has, like CometD.
func TestReadyFollowsThePeersProgress(t *testing.T) {
	const pace = 500 * time.Millisecond
	for name, tt := range map[string]struct {
		subscribesFor, joinsAfter, want time.Duration
		joinID                          string
		ownLinkBreaks                   bool
	}{
		"frozen before its join":    {want: time.Second},
		"frozen during its join":    {subscribesFor: 5 * time.Second, want: 6 * time.Second},
		"endless":                   {subscribesFor: time.Hour, want: time.Minute},
		"slow":                      {subscribesFor: 20 * time.Second, joinsAfter: 20 * time.Second, joinID: "id-b", want: 20 * time.Second},
		"CometD 2 joins without id": {subscribesFor: 20 * time.Second, joinsAfter: 20 * time.Second, want: 20 * time.Second},
		"its clients add channels":  {subscribesFor: time.Hour, joinsAfter: 3 * time.Second, joinID: "id-b", want: 3 * time.Second},
		"the link to it breaks":     {subscribesFor: 5 * time.Second, joinsAfter: 5 * time.Second, ownLinkBreaks: true, want: 5 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				c, _ := newTestCloud(t, nil)
				l := c.joinedLink(urlB, "id-b")
				c.handshakeFrom(t, "s1", extOf(urlB, "id-b"))
				var took time.Duration
				for isReady := startWaitReady(t.Context(), c); !isReady(); {
					time.Sleep(pace)
					took += pace
					if took <= tt.subscribesFor {
						c.PeerProgressed("s1")
					}
					if tt.ownLinkBreaks {
						l.connectionChanged(evCut)
					}
					if took == tt.joinsAfter {
						joins(c, "s1", tt.joinID, urlB)
					}
				}
				if took != tt.want {
					t.Errorf("ready after %v, want %v", took, tt.want)
				}
			})
		})
	}
}
