package natslog

import (
	"cmp"
	"context"
	"encoding/base64"
	"time"

	"github.com/nats-io/nats.go"
	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/store/pack"
	"github.com/halleycomet/halley/internal/store/readwire"
)

// Keys knows the idempotency keys of a log's last [DuplicateWindow], because NATS does not look into packs. It has no lock.
type Keys struct {
	through uint64
	places  map[pack.Key]pack.Place
	records []keyedRecord // the oldest first
}

type keyedRecord struct {
	time time.Time
	keys []pack.Key
}

// Through returns the sequence number up to which the keys are known.
func (k *Keys) Through() uint64 { return k.through }

// Find returns the place of the message with a key, or 0.
func (k *Keys) Find(key pack.Key) pack.Place { return k.places[key] }

// AddPack notes the keys of the next record.
func (k *Keys) AddPack(sequence uint64, at time.Time, data []byte) {
	r := keyedRecord{at, make([]pack.Key, 0, pack.Len(data))}
	for following, e := range pack.Entries(data) {
		k.add(&r, e.Key, pack.PlaceOf(sequence, following))
	}
	k.through, k.records = sequence, append(k.records, r)
}

// addSingle is AddPack for any other record.
func (k *Keys) addSingle(m Message) {
	if key, _ := base64.RawURLEncoding.DecodeString(m.Field(js.MsgIDHeader)); len(key) >= len(pack.Key{}) {
		r := keyedRecord{time: m.Time}
		k.add(&r, pack.Key(key), pack.PlaceOf(m.Sequence, 0))
		k.records = append(k.records, r)
	}
}

func (k *Keys) add(r *keyedRecord, key pack.Key, place pack.Place) {
	if k.places == nil {
		k.places = map[pack.Key]pack.Place{}
	}
	k.places[key], r.keys = place, append(r.keys, key)
}

// Expire forgets the keys that no longer count in a log with this limit on age, which may be 0.
func (k *Keys) Expire(maxAge time.Duration) {
	oldest := time.Now().Add(-min(DuplicateWindow, cmp.Or(maxAge, DuplicateWindow)))
	for ; len(k.records) > 0 && k.records[0].time.Before(oldest); k.records = k.records[1:] {
		for _, key := range k.records[0].keys {
			delete(k.places, key)
		}
		k.records[0] = keyedRecord{}
	}
	if len(k.records) == 0 {
		k.places, k.records = nil, nil // A map does not shrink.
	}
}

// ReadKeys adds the keys that still count, up to a sequence number that the leader has reached in info. It waits so long for
// each message of the store. After an error, a further call goes on.
func (l Layout) ReadKeys(ctx context.Context, conn *nats.Conn, info *js.StreamInfo, k *Keys, upTo uint64, wait time.Duration) error {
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
		q := readwire.Request{Filter: l.AllSubjects(), After: k.through, UpTo: upTo, MaxRecords: BatchRecords * pack.Stride, MaxBytes: BatchBytes}
		part, err := l.Read(ctx, conn, info, q, wait)
		if err != nil {
			return err
		}
		for _, m := range part.Messages {
			if l.IsPack(m) {
				k.AddPack(m.Sequence, m.Time, m.Data)
			} else {
				k.addSingle(m)
			}
		}
		k.through = part.Through
	}
	return nil
}
