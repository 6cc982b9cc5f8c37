package jetstream

import (
	"encoding/json"
	"sync/atomic"
	"testing"

	"github.com/nats-io/nats.go"
	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// On a slow disk every update is answered too late, and appends wait while NATS writes it.
func TestUpdateThatIsNeverAnsweredInTimeIsNotRepeatedForEver(t *testing.T) {
	t.Parallel()
	testenv.NeedRealTime(t)
	s := newScriptedStore(t)
	info := js.StreamInfo{Config: s.names.NewStream(1)}
	info.Config.Replicas = 1
	s.answer(js.DefaultAPIPrefix+"STREAM.INFO."+s.names.Stream, func() []*nats.Msg {
		return []*nats.Msg{{Data: must(json.Marshal(info))}}
	})
	var updates atomic.Int32
	s.answer(js.DefaultAPIPrefix+"STREAM.UPDATE."+s.names.Stream, func() []*nats.Msg {
		updates.Add(1)
		return nil
	})

	const tooMany = 5
	for s.updateFailed.Store(true); s.updateFailed.Load(); s.repeatFailedUpdate(t.Context(), s.node) {
		if updates.Load() >= tooMany {
			t.Fatalf("the update is still due after %d repetitions", tooMany)
		}
	}
}
