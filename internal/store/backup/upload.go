package backup

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/klauspost/compress/s2"
	"github.com/nats-io/nats.go"
	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/sleep"
	"github.com/halleycomet/halley/internal/store/logfiles"
	"github.com/halleycomet/halley/internal/store/natslog"
)

const (
	codeLimitRequired js.ErrorCode = 10113
	codeRestoreExists js.ErrorCode = 10130

	// uploadTimeout is how long NATS waits for each chunk.
	uploadTimeout = 5 * time.Second
	chunkSize     = 64 << 10
	// openingSpeed is how many bytes of an upload NATS opens in a second, at least.
	openingSpeed = 1 << 20
	// maxUploads is how often an upload begins, if the nodes lose its responses, as they may just after their start. NATS
	// also picks the receiving node at random, and for some minutes it does not leave out one that has died.
	maxUploads = 8
)

// outwaitUpload waits until a cluster has given up the upload of a command that was killed. It then deletes the stream of that name.
func (l *link) outwaitUpload(ctx context.Context, replicas int) {
	if replicas > 1 {
		sleep.For(ctx, uploadTimeout+time.Second)
	}
}

// upload creates a stream with the contents, and returns the number of records.
func (l *link) upload(ctx context.Context, step string, c contents, cfg js.StreamConfig) (uint64, error) {
	var t tally
	write := func(snapshot *logfiles.Snapshot) (size int, err error) {
		subject := []byte(l.Log)
		t, err = c.count(l.progress, step, func(r record) error {
			subject, size = append(subject[:len(l.Log)], r.Subject...), size+len(r.Header)+len(r.Message)
			return snapshot.Add(logfiles.Record{Sequence: r.Sequence, Time: r.Time, Subject: subject, Header: r.Header, Message: r.Message})
		})
		if err != nil {
			return 0, err // without the end of the archive, NATS drops the upload
		}
		return size, snapshot.Close(c.Last)
	}
	// During an upload, NATS wants room for the stream's limit and for its records. So the limit comes afterwards, if NATS allows that.
	unlimited, state := cfg, js.StreamState{FirstSeq: c.First, LastSeq: c.Last}
	unlimited.MaxBytes = -1
	var loaded js.StreamInfo
	err := l.sendSnapshot(ctx, unlimited, state, &loaded, write)
	if natslog.HasCode(err, codeLimitRequired) {
		err = l.sendSnapshot(ctx, cfg, state, &loaded, write)
	}
	if err == nil {
		err = checkCount(loaded.State, t.records, c.Last)
	}
	if err == nil {
		err = l.update(ctx, cfg)
	}
	return t.records, err
}

// sendSnapshot restores a stream from what write adds to its archive, and reads NATS's response into result. write returns the size.
func (l *link) sendSnapshot(ctx context.Context, cfg js.StreamConfig, state js.StreamState, result any, write func(*logfiles.Snapshot) (int, error)) error {
	for attempt := 1; ; attempt++ {
		err := l.sendSnapshotOnce(ctx, cfg, state, result, write)
		isNodeLost := errors.Is(err, nats.ErrNoResponders) || errors.Is(err, nats.ErrConnectionClosed) || errors.Is(err, errChunkUnanswered)
		isResponseLost := isNodeLost || natslog.HasCode(err, codeRestoreExists)
		if !isResponseLost || attempt == maxUploads {
			return err
		}
		l.outwaitUpload(ctx, cfg.Replicas)
		if err := l.delete(ctx, cfg.Name); err != nil {
			return err
		}
	}
}

func (l *link) sendSnapshotOnce(ctx context.Context, cfg js.StreamConfig, state js.StreamState, result any, write func(*logfiles.Snapshot) (int, error)) error {
	var to struct {
		Subject string `json:"deliver_subject"`
	}
	if err := l.call(ctx, "RESTORE", cfg.Name, map[string]any{"config": cfg, "state": state}, &to); err != nil {
		return err
	}
	meta, err := json.Marshal(struct {
		Created time.Time
		js.StreamConfig
	}{time.Now().UTC(), cfg})
	if err != nil {
		return err
	}
	chunks := &chunkWriter{ctx: ctx, link: l, subject: to.Subject}
	archive := &archiveWriter{compressed: s2.NewWriter(chunks, s2.WriterBlockSize(chunkSize), s2.WriterConcurrency(1))}
	stop, size := archive.keepAlive(ctx), 0
	defer stop()
	snapshot, err := logfiles.NewSnapshot(archive, cfg.Name, meta)
	if err == nil {
		size, err = write(snapshot)
	}
	if stop(); err == nil {
		err = archive.compressed.Close()
	}
	if err != nil {
		return err
	}
	return chunks.send(nil, patience+time.Duration(size/openingSpeed)*time.Second, result)
}

// archiveWriter compresses the archive of an upload.
type archiveWriter struct {
	mu         sync.Mutex
	compressed *s2.Writer // guarded by mu; its first error lasts
}

func (w *archiveWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.compressed.Write(p)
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
			_ = w.compressed.AddSkippableBlock(paddingBlock, []byte{0}) // the next write has the error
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
