package backup

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"slices"
	"strconv"

	"github.com/nats-io/nats.go"
	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/store/natslog"
)

// While an erasure replaces a log, the guard has a backup of it, in chunks. It is on all nodes, and any machine can repeat the command.
// A last message makes it complete. From then on it counts instead of the log.

const (
	codeOtherStream js.ErrorCode = 10060

	savedChunkSize = 256 << 10
	// writerHeader has the ID of the link that has written a message.
	writerHeader = "Halley-Writer"
	// completeHeader marks that last message.
	completeHeader = "Halley-Complete"
)

// savedLog is the JSON of that last message.
type savedLog struct {
	Config js.StreamConfig `json:"config"`
	Chunks uint64          `json:"chunks"`
	Erased uint64          `json:"erased"`
}

// guardFile is the backup in the guard. It is either written or read, from its start.
type guardFile struct {
	ctx          context.Context
	link         *link
	done, chunks uint64
	unread       []byte
}

func (f *guardFile) Write(p []byte) (int, error) {
	for chunk := range slices.Chunk(p, int(f.link.conn.MaxPayload()/2)) {
		f.done++
		if err := f.link.addToGuard(f.ctx, f.done, &nats.Msg{Header: nats.Header{}, Data: chunk}); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

func (f *guardFile) Read(p []byte) (n int, err error) {
	if len(f.unread) == 0 && f.done == f.chunks {
		return 0, io.EOF
	} else if len(f.unread) == 0 {
		f.done++
		var found guardMessage
		found, err = f.link.getFromGuard(f.ctx, f.done)
		f.unread = found.Message.Data
	}
	n = copy(p, f.unread)
	f.unread = f.unread[n:]
	return n, err
}

// addToGuard stores nothing unless the guard is as this link has left it. A command that was suspended would otherwise write into
// the backup of another one, or into the open log.
func (l *link) addToGuard(ctx context.Context, sequence uint64, m *nats.Msg) error {
	m.Subject = l.guardSubjects()[0]
	m.Header.Set(writerHeader, l.id)
	m.Header.Set(js.ExpectedStreamHeader, l.helperStream())
	m.Header.Set(js.ExpectedLastSeqHeader, strconv.FormatUint(sequence-1, 10))
	err := l.persist(ctx, func(ctx context.Context) error { return natslog.Request(ctx, l.conn, m, nil) })
	if natslog.HasCode(err, js.JSErrCodeStreamWrongLastSequence) { // The response to an earlier attempt may have been lost.
		if found, _ := l.getFromGuard(ctx, sequence); bytes.Contains(found.Message.Hdrs, []byte(l.id)) {
			return nil
		}
		return errInterfered
	} else if natslog.HasCode(err, codeOtherStream) {
		return errInterfered
	}
	return err
}

// guardMessage is NATS's response with a message.
type guardMessage struct{ Message struct{ Hdrs, Data []byte } }

func (l *link) getFromGuard(ctx context.Context, sequence uint64) (found guardMessage, err error) {
	err = l.call(ctx, "MSG.GET", l.helperStream(), natslog.Get{From: sequence}, &found)
	return found, err
}

// saveInGuard writes a backup into an empty guard, reads it back, and returns the number of its chunks.
func (l *link) saveInGuard(ctx context.Context, c contents) (chunks uint64, err error) {
	f := &guardFile{ctx: ctx, link: l}
	out := bufio.NewWriterSize(f, savedChunkSize)
	if _, err = encode(out, c, l.progress); err == nil {
		err = out.Flush()
	}
	if err == nil {
		_, err = Check(&guardFile{ctx: ctx, link: l, chunks: f.done}, l.progress)
	}
	return f.done, err
}

func (l *link) completeSaved(ctx context.Context, saved savedLog) error {
	text, err := json.Marshal(saved)
	return cmp.Or(err, l.addToGuard(ctx, saved.Chunks+1, &nats.Msg{Header: nats.Header{completeHeader: {"1"}}, Data: text}))
}

// findSaved looks for a complete backup in the guard.
func (l *link) findSaved(ctx context.Context) (saved savedLog, isComplete bool, err error) {
	guard, err := l.findGuard(ctx)
	if err != nil || guard == nil || (guard.State.Msgs == 0 && natslog.CheckLeader(guard) == nil) {
		return saved, false, err
	}
	// Only the leader responds to this, so a follower that lags cannot hide the last message.
	var last guardMessage
	err = l.call(ctx, "MSG.GET", l.helperStream(), map[string]string{"last_by_subj": l.guardSubjects()[0]}, &last)
	if natslog.HasCode(err, js.JSErrCodeMessageNotFound) {
		return saved, false, nil
	} else if err != nil || !bytes.Contains(last.Message.Hdrs, []byte(completeHeader)) {
		return saved, false, err
	}
	return saved, true, json.Unmarshal(last.Message.Data, &saved)
}

// savedContents returns the backup in the guard. Each reading checks it.
func (l *link) savedContents(ctx context.Context, saved savedLog) (c contents, err error) {
	read := func(use func(contents) error) error {
		return decode(&guardFile{ctx: ctx, link: l, chunks: saved.Chunks}, use)
	}
	c.each = func(visit func(record) error) error {
		return read(func(found contents) error { return found.each(visit) })
	}
	err = read(func(found contents) error {
		c.header = found.header
		return nil
	})
	return c, err
}
