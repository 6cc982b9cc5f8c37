package backup

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strconv"

	"github.com/nats-io/nats.go"
	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/store/natslog"
)

// While an erasure replaces a log, the guard has a backup of it, in chunks. It is on all nodes, and any machine can repeat the command.
// The first part of that is written while the log is open, and the stream becomes the guard only when the log is closed. The second
// part has the messages that came meanwhile. A last message makes the backup complete. From then on it counts instead of the log.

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
	Parts  []savedPart     `json:"parts"`
	Erased uint64          `json:"erased"`
	chunks uint64          // so many have been written, also for a part that was given up
}

// savedPart is a range of chunks that have the format of a backup file.
type savedPart struct {
	After uint64 `json:"after"`
	UpTo  uint64 `json:"up_to"`
}

var errOtherBackup = errors.New("another command has replaced the backup in the store meanwhile")

// savingSubject is that of the helper stream until it becomes the guard.
func (l *link) savingSubject() string { return l.helperStream() + ".save" }

// guardFile is a part of the backup in the guard. It is either written or read, from its start.
type guardFile struct {
	ctx        context.Context
	link       *link
	subject    string // for writing
	done, last uint64
	unread     []byte
}

func (f *guardFile) Write(p []byte) (int, error) {
	for chunk := range slices.Chunk(p, int(f.link.conn.MaxPayload()/2)) {
		if err := f.link.addToGuard(f.ctx, f.done+1, &nats.Msg{Subject: f.subject, Header: nats.Header{}, Data: chunk}); err != nil {
			return 0, err
		}
		f.done++
	}
	return len(p), nil
}

func (f *guardFile) Read(p []byte) (n int, err error) {
	if len(f.unread) == 0 && f.done == f.last {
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
	m.Header.Set(writerHeader, l.id)
	m.Header.Set(js.ExpectedStreamHeader, l.helperStream())
	m.Header.Set(js.ExpectedLastSeqHeader, strconv.FormatUint(sequence-1, 10))
	err := l.persist(ctx, func(ctx context.Context) error { return natslog.Request(ctx, l.conn, m, nil) })
	if natslog.HasCode(err, js.JSErrCodeStreamWrongLastSequence) { // The response to an earlier attempt may have been lost.
		if l.checkWroteGuard(ctx, sequence) == nil {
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

// checkWroteGuard fails unless this link has written the guard's message with this sequence number, or that is 0.
func (l *link) checkWroteGuard(ctx context.Context, sequence uint64) error {
	if sequence == 0 {
		return nil
	}
	found, err := l.getFromGuard(ctx, sequence)
	if err == nil && !bytes.Contains(found.Message.Hdrs, []byte(l.id)) {
		return errOtherBackup
	}
	return err
}

// savePart adds the contents to the backup, without the selected messages, and reads them back.
func (l *link) savePart(ctx context.Context, saved *savedLog, subject string, c contents, s Selection) error {
	var erased natslog.Tally
	part, f := savedPart{After: saved.chunks}, &guardFile{ctx: ctx, link: l, subject: subject, done: saved.chunks}
	out := bufio.NewWriterSize(f, savedChunkSize)
	_, err := encode(out, c.without(s, &erased), l.progress)
	if err == nil {
		err = out.Flush()
	}
	if part.UpTo, saved.chunks = f.done, f.done; err == nil {
		_, err = Check(l.openPart(ctx, part), l.progress)
	}
	if err == nil {
		saved.Parts, saved.Erased = append(saved.Parts, part), saved.Erased+erased.Messages
	}
	return explain("saving the other messages", err)
}

func (l *link) openPart(ctx context.Context, part savedPart) io.Reader {
	return &guardFile{ctx: ctx, link: l, done: part.After, last: part.UpTo}
}

func (l *link) completeSaved(ctx context.Context, saved savedLog) error {
	text, err := json.Marshal(saved)
	last := &nats.Msg{Subject: l.guardSubjects()[0], Header: nats.Header{completeHeader: {"1"}}, Data: text}
	return cmp.Or(err, l.addToGuard(ctx, saved.chunks+1, last))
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

// savedContents returns the backup in the guard. Each reading checks it. The last part's header describes the closed log, which may
// have dropped some records of the first part.
func (l *link) savedContents(ctx context.Context, saved savedLog) (c contents, err error) {
	for _, part := range saved.Parts {
		err = cmp.Or(err, decode(l.openPart(ctx, part), func(found contents) error {
			c.header = found.header
			return nil
		}))
	}
	c.each = func(visit func(record) error) error {
		visitUnexpired := func(r record) error {
			if r.Sequence < c.First {
				return nil
			}
			return visit(r)
		}
		for _, part := range saved.Parts {
			if err := decode(l.openPart(ctx, part), func(found contents) error { return found.each(visitUnexpired) }); err != nil {
				return err
			}
		}
		return nil
	}
	return c, err
}
