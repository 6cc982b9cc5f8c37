package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/store/natslog"
	"github.com/halleycomet/halley/internal/store/pack"
)

// header is what a log has besides its records. Its JSON is a stored format.
type header struct {
	Made     time.Time         `json:"made"`
	Log      string            `json:"log"`
	Metadata map[string]string `json:"metadata"`
	MaxAge   time.Duration     `json:"max_age"`
	MaxBytes int64             `json:"max_bytes"`
	// First and Last are the range of sequence numbers. The first records may have expired before they were copied.
	First uint64 `json:"first"`
	Last  uint64 `json:"last"`
}

// headerOf describes a log as if it were open.
func headerOf(info *js.StreamInfo) header {
	cfg, span := opened(info.Config), natslog.SequenceSpan(info)
	maps.DeleteFunc(cfg.Metadata, func(key, _ string) bool { return !strings.HasPrefix(key, natslog.KeyPrefix) })
	return header{
		Made: time.Now().UTC(), Log: strings.TrimPrefix(cfg.Name, natslog.StreamPrefix), Metadata: cfg.Metadata,
		MaxAge: cfg.MaxAge, MaxBytes: cfg.MaxBytes, First: span.Start + 1, Last: span.End,
	}
}

func (h header) jumps() (natslog.Jumps, error) { return natslog.ParseJumps(h.config()) }

func (h header) config() js.StreamConfig {
	return js.StreamConfig{Name: natslog.StreamPrefix + h.Log, Metadata: h.Metadata}
}

func (h header) check() error {
	if h.First == 0 || h.First-1 > h.Last || h.Last > store.MaxPosition {
		return errors.New("its range of records is impossible")
	}
	_, err := h.jumps()
	return errors.Join(natslog.CheckOpen(h.config()), err)
}

// record has a subject without the log's prefix. Its bytes are valid only during the call that gets it.
type record = natslog.Record

// contents are a log that can be read, from a file or from a store.
type contents struct {
	header
	// each passes on all records in order. If it succeeds, they were whole.
	each func(visit func(record) error) error
}

// tally counts the records of a log.
type tally struct {
	records, messages uint64
	first, last       uint64
	firstEntries      int // in the first record
	oldest, newest    time.Time
}

// count is each with a tally, and reports the progress of a step.
func (c contents) count(progress Progress, step string, visit func(record) error) (t tally, err error) {
	total := c.Last + 1 - c.First
	err = c.each(func(r record) error {
		if t.records == 0 {
			t.first, t.oldest, t.firstEntries = r.Sequence, time.Unix(0, r.Time), countEntries(r.Subject, r.Message)
		}
		t.messages += uint64(pack.CountMessages(r.Subject, r.Message))
		t.records, t.last, t.newest = t.records+1, r.Sequence, time.Unix(0, r.Time)
		if t.records%natslog.BatchRecords == 1 {
			progress(step, r.Sequence-c.First, total)
		}
		return visit(r)
	})
	return t, err
}

// countEntries returns for how many positions a record has messages or blanks, and at least 1.
func countEntries(subject, data []byte) int {
	if _, isPack := pack.CutToken(subject); isPack {
		return max(1, pack.Len(data))
	}
	return 1
}

// Progress is told how far a step has come. A total of 0 means that this is not known.
type Progress func(step string, done, total uint64)

// Summary says what a backup or a log holds. Its JSON is the output of the commands.
type Summary struct {
	// Made is when the copy began.
	Made time.Time `json:"made"`
	// Log is the name of the log that was copied.
	Log      string `json:"log"`
	Messages uint64 `json:"messages"`
	// Packed says that further messages are stored in packs.
	Packed bool `json:"packed"`
	// HasHoles says that the store had lost messages by damage before.
	HasHoles bool `json:"has_holes"`
	// The times and positions are those of the oldest and the newest message, if there are any.
	FirstTime     time.Time `json:"first_time,omitzero"`
	LastTime      time.Time `json:"last_time,omitzero"`
	FirstPosition uint64    `json:"first_position,omitempty"`
	LastPosition  uint64    `json:"last_position,omitempty"`
	// A limit of 0 means that there is none.
	MaxAgeSeconds float64 `json:"max_age_seconds"`
	MaxBytes      int64   `json:"max_bytes"`
	// Channels are the durable channels and patterns.
	Channels []string `json:"channels"`
}

// maxAge returns the log's limit on age, also if that was deferred.
func (h header) maxAge() time.Duration {
	if age, isDeferred := natslog.DeferredAge(h.MaxAge, h.Metadata); isDeferred {
		return age
	}
	return h.MaxAge
}

func (h header) summary(t tally) Summary {
	var coverage store.Coverage
	_ = json.Unmarshal([]byte(h.Metadata[natslog.CoverageKey]), &coverage) // comets report a text that they cannot read
	all, _ := h.jumps()                                                    // they were checked when the header was read
	s := Summary{
		Made: h.Made, Log: h.Log, Messages: t.messages, Packed: all.TakesPacks(), MaxAgeSeconds: h.maxAge().Seconds(), MaxBytes: max(0, h.MaxBytes),
		Channels: slices.AppendSeq([]string{}, maps.Keys(coverage)),
	}
	slices.Sort(s.Channels)
	if t.records > 0 {
		s.HasHoles = t.records < h.Last+1-t.first
		s.FirstTime, s.LastTime = t.oldest.UTC(), t.newest.UTC()
		s.FirstPosition, s.LastPosition = all.PositionAt(pack.PlaceOf(t.first, t.firstEntries-1)), all.PositionOf(t.last)
	}
	return s
}

// summarize describes the log of a store.
func (l *link) summarize(ctx context.Context, info *js.StreamInfo) (_ Summary, err error) {
	h, state := headerOf(info), info.State
	t := tally{records: state.Msgs, first: state.FirstSeq, last: state.LastSeq, firstEntries: 1, oldest: state.FirstTime, newest: state.LastTime}
	if t.messages, err = l.countMessages(ctx, info); err != nil || t.records == 0 || !natslog.HasPacks(info.Config) {
		return h.summary(t), err
	}
	err = l.persist(ctx, func(ctx context.Context) error {
		part, err := l.Read(ctx, l.conn, info, natslog.ReadRequest{Filter: l.AllSubjects(), After: t.first - 1, UpTo: t.first, MaxRecords: 1, MaxBytes: 1}, untilSilence)
		for _, m := range part.Messages {
			t.firstEntries = countEntries([]byte(m.Subject), m.Data)
		}
		return err
	})
	return h.summary(t), err
}

// countMessages returns the number of messages in the log of a store.
func (l *link) countMessages(ctx context.Context, info *js.StreamInfo) (count uint64, err error) {
	err = l.persist(ctx, func(ctx context.Context) error {
		count, err = l.CountMessages(ctx, l.conn, info, info.State.LastSeq, untilSilence)
		return err
	})
	return count, explain("counting the store's messages", err)
}

// refuseMessages returns an error that has the number of messages in a log, in the place of %d.
func (l *link) refuseMessages(ctx context.Context, info *js.StreamInfo, format string) error {
	count, err := l.countMessages(ctx, info)
	return cmp.Or(err, fmt.Errorf(format, count))
}
