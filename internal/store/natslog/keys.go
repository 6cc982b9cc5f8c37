package natslog

import (
	"cmp"
	"context"
	"encoding/base64"
	"time"

	"github.com/nats-io/nats.go"
	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/store/pack"
)

// Keys knows the idempotency keys of a log's last [DuplicateWindow], because NATS does not look into packs. It has no lock.
type Keys struct {
	through uint64
	places  map[pack.Key]pack.Place
	records []keyedRecord // the oldest first
}

type keyedRecord struct {
	sequence uint64
	time     time.Time
	keys     []pack.Key
}

// Through returns the sequence number up to which the keys are known.
func (k *Keys) Through() uint64 { return k.through }

// Find returns the place of the message with a key, or 0.
func (k *Keys) Find(key pack.Key) pack.Place { return k.places[key] }

// Add notes the keys of the next record.
func (k *Keys) Add(record Record) {
	r := keyedRecord{sequence: record.Sequence, time: time.Unix(0, record.Time)}
	if _, isPack := pack.CutToken(record.Subject); isPack {
		r.keys = make([]pack.Key, 0, pack.Len(record.Message))
		for following, key := range pack.Keys(record.Message) {
			k.add(&r, key, following)
		}
	} else if key, _ := base64.RawURLEncoding.DecodeString(Message{stored: string(record.Header)}.Field(js.MsgIDHeader)); len(key) >= len(pack.Key{}) {
		k.add(&r, pack.Key(key), 0)
	}
	k.through, k.records = r.sequence, append(k.records, r)
}

func (k *Keys) add(r *keyedRecord, key pack.Key, following int) {
	if k.places == nil {
		k.places = map[pack.Key]pack.Place{}
	}
	k.places[key], r.keys = pack.PlaceOf(r.sequence, following), append(r.keys, key)
}

// Expire forgets the keys that no longer count in a log with this limit on age, which may be 0.
func (k *Keys) Expire(maxAge time.Duration) {
	oldest := time.Now().Add(-min(DuplicateWindow, cmp.Or(maxAge, DuplicateWindow)))
	for ; len(k.records) > 0 && k.records[0].time.Before(oldest); k.records = k.records[1:] {
		for _, key := range k.records[0].keys {
			if sequence, _ := k.places[key].Split(); sequence == k.records[0].sequence { // Otherwise it has been stored again since.
				delete(k.places, key)
			}
		}
		k.records[0] = keyedRecord{}
	}
	if len(k.records) == 0 {
		k.places, k.records = nil, nil // A map does not shrink.
	}
}

// ReadKeys learns the keys that still count, up to a sequence number that the leader has reached in info. It waits so long for
// the leader. read adds some records after a sequence number to k, and returns how far it has come. After an error, a further call goes on.
func (l Layout) ReadKeys(
	ctx context.Context, conn *nats.Conn, info *js.StreamInfo, k *Keys, upTo uint64, wait time.Duration, read func(after uint64) (uint64, error),
) error {
	if k.through >= upTo {
		return nil
	}
	// One node responds to this only when it has synced the records that info counts.
	finding, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	first, err := l.FindRecord(finding, conn, Get{Since: new(info.TimeStamp.Add(-DuplicateWindow)), Filter: ">"})
	if err != nil {
		return err
	} else if first == 0 || first > upTo {
		first = upTo + 1
	}
	for k.through = max(k.through, first-1); k.through < upTo; {
		after := k.through
		through, err := read(after)
		if err != nil || through <= after {
			return cmp.Or(err, ErrLagging)
		}
		k.through = through
	}
	return nil
}
