package comet

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestFrameIsAsOldAsTheReadsThatItMayHaveWaitedFor(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		reads       int // The frames of each take a second.
		wasAll      bool
		pause, want time.Duration
	}{
		"reads that took all input": {reads: 3, wasAll: true, want: time.Second},
		"reads that left some":      {reads: 3, want: 3 * time.Second},
		"input that never pauses":   {reads: 11, want: time.Second},
		"a pause":                   {reads: 3, pause: 2 * burstGap},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				var k socket
				for range c.reads {
					b := k.continueBurst()
					time.Sleep(time.Second)
					b.waited = time.Now()
					k.OnInputPause(c.wasAll)
				}
				time.Sleep(c.pause)
				if got := time.Since(k.continueBurst().readable); got != c.want {
					t.Errorf("the next frame counts as %v old, want %v", got, c.want)
				}
			})
		})
	}
}

// gathering is a BatchPolicy that prepares nothing.
type gathering struct{ strict }

func (gathering) PrepareSubscribes(*Session, []string, *Message) any { return nil }

func TestSubscribesOfTwoSessionsAreNotGatheredTogether(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := startPrepared(t, nil, func(s *Server) { s.SetPolicy(gathering{}) })
		ids := []string{f.connected(), f.connected()}
		var frames []byte
		for _, id := range ids {
			subscribe := `[{"channel":"/meta/subscribe","clientId":"` + id + `","subscription":"/a"}]`
			frames = wsframe.AppendMasked(frames, wsframe.Fin|wsframe.OpText, 1, []byte(subscribe))
		}
		f.ws().NetConn().Write(frames)
		time.Sleep(time.Second)
		for i, id := range ids {
			if got := f.Session(id).Subscriptions(); len(got) != 1 {
				t.Errorf("session %d has the subscriptions %v, want one", i+1, got)
			}
		}
	})
}

// Faye's client sends such frames to keep its WebSocket open.
func TestFrameWithoutMessagesIsAnsweredUnderABatchPolicy(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		c := startPrepared(t, nil, func(s *Server) { s.SetPolicy(gathering{}) }).ws().shake()
		c.say("[]")
		mustBe(t, c.hear(), "[]")
	})
}
