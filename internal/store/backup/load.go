package backup

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"time"

	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/store/logfiles"
	"github.com/halleycomet/halley/internal/store/natslog"
)

// prepareLoad claims the store, and returns its log, or nil, unless a load is bound to fail. It changes nothing.
func (l *link) prepareLoad(ctx context.Context, command string, accept func(*js.StreamInfo) error) (*js.StreamInfo, error) {
	if err := l.claimFor(ctx, command); err != nil {
		return nil, err
	}
	old, err := l.info(ctx)
	if err == nil {
		err = cmp.Or(l.adopt(old), l.checkNoErasure(ctx, old), accept(old))
	}
	if err == nil && old != nil && !natslog.IsClosed(old.Config) && natslog.CountMissingNodes(old) > 0 {
		err = errNodeMissing
	}
	if err == nil {
		err = l.checkMayLoad(ctx, old)
	}
	if err != nil {
		return nil, err
	}
	return old, nil
}

// checkMayLoad fails for what would otherwise only show when the old log is gone.
func (l *link) checkMayLoad(ctx context.Context, old *js.StreamInfo) error {
	// A closed connection tells no version, but then the requests fail too.
	isOld := natslog.IsOlderThan(l.conn, natslog.EncryptedRestoresSince)
	// JetStream refuses each of these requests, if it gets them.
	err := cmp.Or(l.checkPublish(natslog.APISubject("RESTORE", l.Stream), ""),
		l.checkPublish(natslog.APISubject("UPDATE", l.Stream), `{"name":"another"}`),
		l.checkPublish(natslog.APISubject("DELETE", l.helperStream()), `{"is":"not empty"}`),
		l.checkPublish("$JS.SNAPSHOT.RESTORE."+l.Stream+".none", ""))
	if err != nil || !isOld {
		return err
	}
	// The check needs the guard's name, but a command that has left a guard for its load has passed it already.
	guard, err := l.findGuard(ctx)
	if hasPassed := guard != nil && (old == nil || stateOf(old) == natslog.Restoring); hasPassed || err != nil {
		return err
	}
	return l.checkConversion(ctx)
}

// checkConversion fails for an old NATS that encrypts its files. While that converts a restored file, it lists all lower
// sequence numbers as deleted, and a log has more of them than any memory holds. A stream with low numbers shows that harmlessly.
func (l *link) checkConversion(ctx context.Context) error {
	const first, last = 100, 102 // NATS counts deleted records only if there is a hole
	cfg := js.StreamConfig{Name: l.helperStream(), Subjects: []string{l.helperStream()}, Replicas: 1, MaxBytes: helperBytes, MaxConsumers: -1}
	if l.conn.ConnectedClusterName() != "" {
		cfg.Replicas = l.NewStream(0).Replicas
	}
	if err := l.delete(ctx, cfg.Name); err != nil {
		return err
	}
	var loaded js.StreamInfo
	err := l.sendSnapshot(ctx, cfg, js.StreamState{FirstSeq: first, LastSeq: last}, nil, func(s *logfiles.Snapshot) (int, error) {
		add := func(sequence uint64) error {
			return s.Add(logfiles.Record{Sequence: sequence, Time: time.Now().UnixNano(), Subject: []byte(cfg.Name)})
		}
		return 0, cmp.Or(add(first), add(last), s.Close(last))
	})
	if err == nil {
		err = l.call(ctx, "INFO", cfg.Name, map[string]bool{"deleted_details": true}, &loaded)
	}
	if err := cmp.Or(err, l.delete(ctx, cfg.Name)); err != nil || loaded.State.NumDeleted < first/2 {
		return err
	}
	return fmt.Errorf("this NATS cannot restore into encrypted files; upgrade it to %v or later", natslog.EncryptedRestoresSince)
}

// configFor returns the configuration of a closed log with these contents. It has no limit on age, so that nothing expires
// before it has been counted.
func (l *link) configFor(h header, template js.StreamConfig) js.StreamConfig {
	cfg := template
	cfg.FirstSeq, cfg.Metadata, cfg.Duplicates = h.First, maps.Clone(h.Metadata), natslog.DuplicateWindow
	cfg.MaxBytes = h.MaxBytes
	cfg.MaxConsumers = -1 // A cluster of NATS 2.11 does not fill in this default, and would refuse each update.
	// NATS would hold the keys in memory for nobody: a temporary node reads them again at its next start, and a follower holds
	// the key of each record that it copies for the whole window, however old the record is.
	if l.address.IsTemporary || time.Since(h.Made) > natslog.DuplicateWindow {
		cfg.Duplicates = time.Second
	}
	if h.MaxBytes > 0 { // each record's subject has the name of the log
		cfg.MaxBytes += int64(max(0, len(l.address.LogName())-len(h.Log))) * int64(h.Last+1-h.First)
	}
	deferExpiry(&cfg, h.MaxAge)
	cfg.Metadata[transferKey] = rand.Text()
	return l.closed(cfg, natslog.Restoring)
}

// load leaves the contents as a closed log on the disks of the nodes.
func (l *link) load(ctx context.Context, c contents, v vacancy) (*js.StreamInfo, error) {
	records, err := l.upload(ctx, "loading", c, l.configFor(c.header, v.template))
	if err != nil {
		return nil, err
	}
	return l.verify(ctx, v, natslog.Verified{Records: records, End: c.Last})
}

// tryLoad loads the contents beside the log, and deletes them again.
func (l *link) tryLoad(ctx context.Context, c contents, beside js.StreamConfig) error {
	cfg := l.configFor(c.header, beside)
	cfg.Name, cfg.Subjects, cfg.RePublish = l.helperStream(), []string{l.helperStream()}, nil
	if wasThere, err := l.deleteIfThere(ctx, cfg.Name); err != nil {
		return err
	} else if wasThere { // a command that was killed has left it
		l.outwaitUpload(ctx, cfg.Replicas)
	}
	_, err := l.upload(ctx, "trying the file", c, cfg)
	return cmp.Or(err, l.delete(context.WithoutCancel(ctx), cfg.Name))
}

func checkCount(state js.StreamState, records, end uint64) error {
	if state.Msgs != records || state.LastSeq != end {
		return fmt.Errorf("the store has taken %d records up to the number %d, instead of %d up to %d", state.Msgs, state.LastSeq, records, end)
	}
	return nil
}
