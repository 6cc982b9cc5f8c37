package backup

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/sleep"
	"github.com/halleycomet/halley/internal/store/logfiles"
	"github.com/halleycomet/halley/internal/store/natslog"
	"github.com/halleycomet/halley/internal/test/storetest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// takeUploads accepts each upload of a stream, and says that it has become the given one.
func (s site) takeUploads(loaded js.StreamInfo) {
	s.answer(natslog.APISubject("RESTORE", loaded.Config.Name), map[string]string{"deliver_subject": "chunks"})
	s.answer("chunks", loaded)
	s.answer(natslog.APISubject("UPDATE", loaded.Config.Name), struct{}{})
	s.answer(natslog.APISubject("DELETE", loaded.Config.Name), struct{}{})
}

// Without patience, a command that insists on the third node fails after its second look at the nodes.
func TestRestoreGoesOnWithoutANodeThatHasDied(t *testing.T) {
	t.Parallel()
	s := newPlainNATS(t)
	l := s.link()
	n := loadedBy(l)
	n.kill(1)
	n.serve(s)
	s.takeUploads(n.info)
	h := header{Made: time.Now(), Metadata: n.info.Config.Metadata, First: loadedEnd - loadedRecords + 1, Last: loadedEnd}
	c := contents{h, func(visit func(record) error) (err error) {
		for at := h.First; at <= h.Last && err == nil; at++ {
			err = visit(record{Sequence: at, Time: h.Made.UnixNano(), Subject: []byte("a"), Message: []byte("{}")})
		}
		return err
	}}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	looks := 0
	l.firstSilence = storetest.Patience
	l.patience, l.progress = 0, func(step string, _, _ uint64) {
		if step == "waiting for all nodes" {
			if looks++; looks == 3 {
				stop()
			}
		}
	}
	if _, err := l.restore(ctx, c, vacancy{template: l.NewStream(0)}); !errors.Is(err, context.Canceled) {
		t.Errorf("got the error %v, want that the restore goes on until it is stopped", err)
	}
}

func TestUploadBeginsAgainIfItsNodeIsLost(t *testing.T) {
	t.Parallel()
	s := newPlainNATS(t)
	l := s.link()
	cfg := l.closed(l.NewStream(1), natslog.Restoring)
	cfg.Replicas = 1 // A cluster would first have to give up the former upload.
	s.answer(natslog.APISubject("INFO", l.Stream), failure(js.JSErrCodeStreamNotFound))
	s.takeUploads(js.StreamInfo{Config: cfg})
	uploads := 0
	err := l.sendSnapshot(t.Context(), cfg, js.StreamState{}, nil, func(snapshot *logfiles.Snapshot) (int, error) {
		if uploads++; uploads == 1 {
			l.close()
		}
		return 0, snapshot.Close(0)
	})
	if err != nil || uploads != 2 {
		t.Errorf("got the error %v after %d uploads, want that the second succeeds", err, uploads)
	}
}

func TestAttemptLastsAsLongAsMessagesArrive(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		l, began := &link{conn: new(nats.Conn)}, time.Now()
		err := l.attempt(t.Context(), answerTimeout, func(ctx context.Context) error {
			for time.Since(began) < time.Minute && sleep.For(ctx, time.Second) {
				atomic.AddUint64(&l.conn.InMsgs, 1)
			}
			<-ctx.Done()
			return ctx.Err()
		})
		if took := time.Since(began); !errors.Is(err, errSilent) || took < time.Minute {
			t.Errorf("got the error %v after %v, want %v after the minute in which messages arrive", err, took, errSilent)
		}
	})
}

// The earlier command has closed the log, but has not deleted it.
func TestRepeatedRestoreWaitsForAllNodesWhileTheFormerLogIsThere(t *testing.T) {
	t.Parallel()
	s := newPlainNATS(t)
	l := s.link()
	former, guard := loadedBy(l), loadedBy(l)
	delete(former.info.Config.Metadata, transferKey)
	former.serve(s)
	guard.info.Config = js.StreamConfig{Name: l.helperStream(), Subjects: l.guardSubjects(), Replicas: 3}
	guard.kill(1)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	looks := 0
	s.script(natslog.APISubject("INFO", l.helperStream()), func([]byte) any {
		if looks++; looks == 2 {
			stop()
		}
		return guard.info
	})
	if _, nodes, err := l.awaitSettled(ctx, false, true); !errors.Is(err, context.Canceled) && !errors.Is(err, errNodeMissing) {
		t.Errorf("got %d nodes and the error %v, want that it waits for the third", len(nodes), err)
	}
}
