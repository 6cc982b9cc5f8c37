package backup

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/klauspost/compress/s2"
	"github.com/nats-io/nats.go"

	"github.com/halleycomet/halley/internal/sleep"
	"github.com/halleycomet/halley/internal/store/natslog"
)

// archiveWriter compresses the archive of an upload.
type archiveWriter struct {
	mu     sync.Mutex
	packed *s2.Writer // guarded by mu; its first error lasts
}

func (w *archiveWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.packed.Write(p)
}

// keepAlive sends padding until stop is called. The archive is written in blocks of several megabytes, and a slow source takes
// longer to fill one than NATS waits for a chunk.
func (w *archiveWriter) keepAlive(ctx context.Context) (stop func()) {
	const paddingBlock = 0xfe
	ctx, cancel := context.WithCancel(ctx)
	var padding sync.WaitGroup
	padding.Go(func() {
		for sleep.For(ctx, uploadTimeout/5) {
			w.mu.Lock()
			_ = w.packed.AddSkippableBlock(paddingBlock, []byte{0}) // the next write has the error
			w.mu.Unlock()
		}
	})
	return func() {
		cancel()
		padding.Wait()
	}
}

var errChunkUnanswered = errors.New("the node that receives the messages does not respond")

// chunkWriter sends an upload. An empty chunk ends it.
type chunkWriter struct {
	ctx     context.Context
	link    *link
	subject string
}

func (w *chunkWriter) Write(p []byte) (int, error) {
	for chunk := range slices.Chunk(p, int(w.link.conn.MaxPayload())) {
		if err := w.send(chunk, patience, nil); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

func (w *chunkWriter) send(chunk []byte, timeout time.Duration, result any) error {
	err := w.link.attempt(w.ctx, timeout, func(ctx context.Context) error {
		for began := time.Now(); ; sleep.For(ctx, retryPause) {
			// The node of this connection may not have heard of the subject yet.
			err := natslog.Request(ctx, w.link.conn, &nats.Msg{Subject: w.subject, Data: chunk}, result)
			if !errors.Is(err, nats.ErrNoResponders) || time.Since(began) > answerTimeout {
				return err
			}
		}
	})
	if errors.Is(err, errSilent) {
		return errChunkUnanswered
	}
	return err
}
