package backup

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"time"

	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/internal/store/natslog"
	"github.com/halleycomet/halley/internal/store/pack"
	"github.com/halleycomet/halley/internal/units"
)

// retentionAfterRestore returns the limit on age that the comets of a log, which may be nil, will give a backup. If that is not
// known, it is the backup's own. Zero means that there is none.
func retentionAfterRestore(h header, old *js.StreamInfo) (age time.Duration, isKnown bool) {
	if old == nil || natslog.IsClosed(old.Config) {
		return h.maxAge(), false
	}
	var wishes []struct{ Age time.Duration }
	_ = json.Unmarshal([]byte(old.Config.Metadata[natslog.WishesKey]), &wishes) // without them, the limit is not known
	for _, w := range wishes {
		if w.Age < math.MaxInt64 { // a wish for no limit lasts only for some minutes after an earlier restore
			age = max(age, w.Age)
		}
	}
	keepsHigherLimit := old.Config.Metadata[natslog.DefaultAgeKey] != ""
	if age == 0 || (keepsHigherLimit && (h.maxAge() == 0 || h.maxAge() > age)) {
		return h.maxAge(), age > 0
	}
	return age, true
}

// checkRetention refuses a backup of which the running comets would keep nothing. Otherwise it returns how many messages they
// will delete, and says so.
func (l *link) checkRetention(f *File, old *js.StreamInfo, notify func(string)) (expired uint64, err error) {
	age, isKnown := retentionAfterRestore(f.contents.header, old)
	oldestKept := time.Now().Add(-age)
	if age == 0 || f.Messages == 0 || !f.FirstTime.Before(oldestKept) {
		return 0, nil
	}
	limit, needed := units.FormatDuration(age), units.FormatDuration(time.Since(f.FirstTime).Truncate(time.Hour)+time.Hour)
	if !f.LastTime.Before(oldestKept) {
		if expired, err = f.contents.countBefore(oldestKept); err != nil {
			return 0, err
		}
	} else if expired = f.Messages; isKnown && l.MayBeInUse(l.conn) {
		return 0, fmt.Errorf("all %d messages of the backup are older than the comets' store-max-age of %s, so they would be deleted; "+
			"first restart the comets with a store-max-age above %s", f.Messages, limit, needed)
	}
	notify(fmt.Sprintf("%d of the backup's %d messages are older than the store-max-age of %s. Comets delete them, unless their store-max-age is above %s.",
		expired, f.Messages, limit, needed))
	return expired, nil
}

// countBefore returns the number of messages at the start that are older than a time.
func (c contents) countBefore(t time.Time) (messages uint64, err error) {
	reached := errors.New("a younger record")
	err = c.each(func(r record) error {
		if r.Time >= t.UnixNano() {
			return reached
		}
		messages += uint64(pack.CountMessages(r.Subject, r.Message))
		return nil
	})
	if errors.Is(err, reached) {
		err = nil
	}
	return messages, err
}
