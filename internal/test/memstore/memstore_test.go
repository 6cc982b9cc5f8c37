package memstore_test

import (
	"context"
	"testing"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/test/memstore"
	"github.com/halleycomet/halley/internal/test/storetest"
)

// limited gives a log the size that the suite wants. Other tests cut theirs by hand.
type limited struct {
	*memstore.Conn
	log *memstore.Log
}

func (l limited) Append(ctx context.Context, key string, r store.Record) (uint64, error) {
	if len(r.Message) > storetest.MaxBytes {
		return 0, store.ErrRefused
	}
	position, err := l.Conn.Append(ctx, key, r)
	records, bytes := l.log.Records(), 0
	for keep := range records {
		bytes += len(records[len(records)-1-keep].Message)
		if bytes > storetest.MaxBytes {
			l.log.Expire(keep)
			break
		}
	}
	return position, err
}

func TestItIsAStore(t *testing.T) {
	storetest.Run(t, func(*testing.T) storetest.Log {
		log := memstore.New()
		return storetest.Log{A: limited{log.Conn(), log}, B: limited{log.Conn(), log}, Wipe: log.Wipe}
	})
}
