package jetstream

import (
	"context"
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/store/natslog"
	"github.com/halleycomet/halley/internal/test/storetest"
)

// A publisher that is told "not kept" publishes again under a new key, so the message would be there twice.
func TestWholeListIsInDoubtAfterAnUnansweredBatch(t *testing.T) {
	t.Parallel()
	s := newScriptedStore(t)
	list := must(s.records.encodeRun(entriesOf("a", 10), batchLimits{most: fullBatch}))
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for batchErr, want := range map[error]int{context.DeadlineExceeded: 9, natslog.ErrNotSent: 0} {
		positions, inDoubt, err := s.records.appendSingly(ended, list.messages, batchErr, func() {})
		if len(positions) > 0 || inDoubt != want || err == nil {
			t.Errorf("after %q: got the positions %v, %d more in doubt and the error %v, want none, %d and an error",
				batchErr, positions, inDoubt, err, want)
		}
	}
}

func TestRepeatedListIsConfirmedOnlyAsFarAsItIsStored(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		stored []int  // the indexes in the list of the messages with the sequence numbers 11, 12 and 13
		synced uint64 // the end of the log
		want   []uint64
	}{
		"all":                      {[]int{0, 1, 2}, 13, []uint64{11, 12, 13}},
		"the second is missing":    {[]int{0, 2, 3}, 13, []uint64{11}},
		"the third is not on disk": {[]int{0, 1, 2}, 12, []uint64{11, 12}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newScriptedStore(t)
			list := must(s.records.encodeRun(entriesOf("a", 4), batchLimits{most: fullBatch}))
			info := js.StreamInfo{Config: s.names.NewStream(1), State: js.StreamState{FirstSeq: 1, LastSeq: c.synced, Msgs: c.synced}}
			info.Config.Replicas = 1
			s.answer(js.DefaultAPIPrefix+"STREAM.INFO."+s.names.Stream, func() []*nats.Msg {
				return []*nats.Msg{{Data: must(json.Marshal(info))}}
			})
			s.answer(s.names.DirectGetSubject(), func() []*nats.Msg {
				parts := partsOfAnAnswer(s.names.Log+"a", []uint64{11, 12, 13})
				for i, index := range c.stored {
					parts[i].Header.Set(js.MsgIDHeader, list.messages[index].Header.Get(js.MsgIDHeader))
				}
				return parts
			})

			v := must(s.renewView(s.node, &info, time.Now()))
			ctx, cancel := context.WithTimeout(t.Context(), storetest.Patience)
			defer cancel()
			got, err := retry(ctx, s.Store, func(*nats.Conn) ([]uint64, error) { return s.records.findStored(ctx, v, list.messages, 10) })
			if err != nil || !slices.Equal(got, c.want) {
				t.Errorf("got the positions %v and the error %v, want %v", got, err, c.want)
			}
		})
	}
}
