package jetstream

import (
	"context"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/store/natslog"
	"github.com/halleycomet/halley/internal/test/storetest"
)

// partsOfAnAnswer returns what NATS sends for a direct get: the records, and a status. Each part names the one before it.
func partsOfAnAnswer(subject string, sequences []uint64) (parts []*nats.Msg) {
	previous := "0"
	for _, sequence := range sequences {
		own := strconv.FormatUint(sequence, 10)
		parts = append(parts, &nats.Msg{Data: []byte("{}"), Header: nats.Header{
			js.SubjectHeader:      {subject},
			js.SequenceHeader:     {own},
			js.LastSequenceHeader: {previous},
			js.TimeStampHeaer:     {time.Now().Format(time.RFC3339Nano)},
		}})
		previous = own
	}
	return append(parts, &nats.Msg{Header: nats.Header{"Status": {"204"}, js.LastSequenceHeader: {previous}}})
}

// The records of one channel have no consecutive numbers, so a reader would not notice the loss by itself.
func TestAnswerThatHasLostARecordIsAskedForAgain(t *testing.T) {
	t.Parallel()
	want := []uint64{3, 7, 12}
	for lost, name := range []string{"first", "middle", "last"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newScriptedStore(t)
			isFirstAnswer := true
			s.answer(s.names.DirectGetSubject(), func() []*nats.Msg {
				parts := partsOfAnAnswer(s.names.Log+"news", want)
				if isFirstAnswer {
					parts = slices.Delete(parts, lost, lost+1)
				}
				isFirstAnswer = false
				return parts
			})

			ctx, cancel := context.WithTimeout(t.Context(), storetest.Patience)
			defer cancel()
			got, err := retry(ctx, s.Store, func(conn *nats.Conn) (positions []uint64, err error) {
				records, err := s.names.GetDirect(ctx, conn, natslog.Get{From: 1, Batch: natslog.BatchRecords}, answerTimeout)
				for _, r := range records {
					positions = append(positions, r.Sequence)
				}
				return positions, err
			})
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("got the records %v and the error %v, want %v", got, err, want)
			}
		})
	}
}
