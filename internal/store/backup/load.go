package backup

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/klauspost/compress/s2"
	"github.com/nats-io/nats.go"
	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/sleep"
	"github.com/halleycomet/halley/internal/store/logfiles"
	"github.com/halleycomet/halley/internal/store/natslog"
)

const (
	// chunkSize must reach NATS within 5 s, or NATS gives the upload up.
	chunkSize = 64 << 10
	// openingSpeed is how many bytes of an upload NATS opens in a second, at least.
	openingSpeed = 1 << 20
)

// checkMayLoad fails if the user lacks a permission whose need would only show when the old log is gone.
func (l *link) checkMayLoad() error {
	// JetStream refuses each of these requests, if it gets them.
	for subject, body := range map[string]string{
		natslog.APISubject("RESTORE", l.Stream): "", natslog.APISubject("UPDATE", l.Stream): `{"name":"another"}`,
		"$JS.SNAPSHOT.RESTORE." + l.Stream + ".none": "",
	} {
		if err := errors.Join(l.conn.Publish(subject, []byte(body)), l.conn.FlushTimeout(patience)); err != nil {
			return err
		}
		if err := l.conn.LastError(); errors.Is(err, nats.ErrPermissionViolation) {
			return err
		}
	}
	return nil
}

// configFor returns the configuration of a closed log with these contents. It has no limit on age, so that nothing expires
// before it has been counted.
func (l *link) configFor(h header, template js.StreamConfig) js.StreamConfig {
	cfg := template
	cfg.FirstSeq, cfg.Metadata, cfg.Duplicates = h.First, maps.Clone(h.Metadata), natslog.DuplicateWindow
	cfg.MaxAge, cfg.MaxBytes = 0, h.MaxBytes
	if l.address.IsTemporary { // NATS would hold the keys of recent records in memory for nobody, and reads them again at its next start
		cfg.Duplicates = time.Second
	}
	if h.MaxBytes > 0 { // each record's subject has the name of the log
		cfg.MaxBytes += int64(max(0, len(l.address.LogName())-len(h.Log))) * int64(h.Last+1-h.First)
	}
	if h.MaxAge > 0 {
		cfg.Metadata[natslog.RestoredAgeKey] = h.MaxAge.String()
	}
	cfg.Metadata[transferKey] = rand.Text()
	return closed(cfg, natslog.Restoring)
}

// load leaves the contents as a closed log on the disks of all nodes.
func (l *link) load(ctx context.Context, c contents, v vacancy) (*js.StreamInfo, error) {
	cfg := l.configFor(c.header, v.template)
	records, err := l.upload(ctx, "loading", c, cfg)
	if err != nil {
		return nil, err
	}
	return l.verify(ctx, cfg.Metadata[transferKey], records, c.Last)
}

// tryLoad loads the contents beside the log, and deletes them again.
func (l *link) tryLoad(ctx context.Context, c contents, beside js.StreamConfig) error {
	cfg := l.configFor(c.header, beside)
	cfg.Name, cfg.Subjects, cfg.RePublish = l.helperStream(), []string{l.helperStream()}, nil
	if err := l.delete(ctx, cfg.Name); err != nil {
		return err
	}
	_, err := l.upload(ctx, "trying the file", c, cfg)
	return cmp.Or(err, l.delete(context.WithoutCancel(ctx), cfg.Name))
}

// upload creates a stream with the contents, and returns the number of records.
func (l *link) upload(ctx context.Context, step string, c contents, cfg js.StreamConfig) (uint64, error) {
	var to struct {
		Subject string `json:"deliver_subject"`
	}
	request := map[string]any{"config": cfg, "state": js.StreamState{FirstSeq: c.First, LastSeq: c.Last}}
	if err := l.call(ctx, "RESTORE", cfg.Name, request, &to); err != nil {
		return 0, err
	}
	meta, err := json.Marshal(struct {
		Created time.Time
		js.StreamConfig
	}{time.Now().UTC(), cfg})
	if err != nil {
		return 0, err
	}
	chunks := &chunkWriter{ctx: ctx, link: l, subject: to.Subject}
	packed := s2.NewWriter(chunks, s2.WriterBlockSize(chunkSize), s2.WriterConcurrency(1))
	snapshot, err := logfiles.NewSnapshot(packed, cfg.Name, meta)
	if err != nil {
		return 0, err
	}
	subject, size := []byte(l.Log), 0
	t, err := c.count(l.progress, step, func(r record) error {
		subject, size = append(subject[:len(l.Log)], r.subject...), size+len(r.header)+len(r.message)
		return snapshot.Add(logfiles.Record{Sequence: r.sequence, Time: r.time, Subject: subject, Header: r.header, Message: r.message})
	})
	if err != nil {
		return 0, err // without the end of the archive, NATS drops the upload
	}
	if err := cmp.Or(snapshot.Close(c.Last), packed.Close()); err != nil {
		return 0, err
	}
	var loaded js.StreamInfo
	if err := chunks.send(nil, patience+time.Duration(size/openingSpeed)*time.Second, &loaded); err != nil {
		return 0, err
	}
	return t.records, checkCount(loaded.State, t.records, c.Last)
}

func checkCount(state js.StreamState, records, end uint64) error {
	if state.Msgs != records || state.LastSeq != end {
		return fmt.Errorf("the store has taken %d messages up to the record %d, instead of %d up to %d", state.Msgs, state.LastSeq, records, end)
	}
	return nil
}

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
	return w.link.attempt(w.ctx, timeout, func(ctx context.Context) error {
		for began := time.Now(); ; sleep.For(ctx, retryPause) {
			// The node of this connection may not have heard of the subject yet.
			err := natslog.Request(ctx, w.link.conn, &nats.Msg{Subject: w.subject, Data: chunk}, result)
			if !errors.Is(err, nats.ErrNoResponders) || time.Since(began) > answerTimeout {
				return err
			}
		}
	})
}
