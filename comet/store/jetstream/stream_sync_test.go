package jetstream

import (
	"encoding/json"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/nats-io/nats.go"
	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/test/storetest"
)

// A lone node counts the records of a batch before it has synced them. Only its answer to a request for a message shows
// that they are on the disk.
func TestSpanEndsOnlyAtRecordsThatAreSynced(t *testing.T) {
	t.Parallel()
	s := newScriptedStore(t)
	cfg := s.names.NewStream(1)
	cfg.Replicas = 1
	cfg.AllowAtomicPublish = true
	var counted, synced atomic.Uint64
	var failsOnce atomic.Bool
	s.answer(js.DefaultAPIPrefix+"STREAM.INFO."+s.names.Stream, func() []*nats.Msg {
		state := js.StreamState{FirstSeq: 1, LastSeq: counted.Load(), Msgs: counted.Load()}
		return []*nats.Msg{{Data: must(json.Marshal(js.StreamInfo{Config: cfg, State: state}))}}
	})
	s.answer(js.DefaultAPIPrefix+"STREAM.MSG.GET."+s.names.Stream, func() []*nats.Msg {
		if failsOnce.Swap(false) {
			return []*nats.Msg{{Data: []byte(`{"error":{"code":503,"description":"unavailable"}}`)}}
		}
		synced.Store(counted.Load())
		return []*nats.Msg{{Data: fmt.Appendf(nil, `{"error":{"code":404,"err_code":%d}}`, js.JSErrCodeMessageNotFound)}}
	})

	for _, want := range []uint64{8, 16} {
		failsOnce.Store(true)
		counted.Store(want)
		end := storetest.Span(t, s.Store).End
		if onDisk := synced.Load(); end != want || onDisk != want {
			t.Errorf("got the end %d with %d records known to be synced, want %d for both", end, onDisk, want)
		}
	}
}
