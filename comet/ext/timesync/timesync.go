// Package timesync tells clients the difference between their clock and the comet's, like CometD's
// TimesyncExtension.
//
// A client adds its current time tc, in milliseconds, to its meta messages. Once it has measured them, it also adds its
// network lag l and its clock offset o:
//
//	"ext":{"timesync":{"tc":1700000000000,"l":15,"o":-3}}
//
// The reply contains the time ts at which the message arrived, and the number of milliseconds p for
// which the comet kept it, so that a held /meta/connect gives correct results, too:
//
//	"ext":{"timesync":{"tc":1700000000000,"ts":1700000000012,"p":7,"a":4}}
//
// The field a = tc+o+l-ts is the error in the client's estimate of the comet's time. It is sent only if the client has
// sent l. If l is not 0 and the error is smaller than the accuracy, the reply has no timesync field at all. Malformed
// fields are ignored.
package timesync

import (
	"fmt"
	"strconv"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet"
)

// DefaultAccuracy is CometD's accuracyTarget.
const DefaultAccuracy = 25 * time.Millisecond

// Lag is the name of the session attribute with the lag that the client has last measured, in
// milliseconds, as an int64.
const Lag = "lag"

const key = "timesync"

// New returns the extension, for [comet.Server.AddExtension]. Clients whose error is smaller than
// accuracy are not corrected.
func New(accuracy time.Duration) comet.Extension { return newWithClock(accuracy, time.Now) }

// syncRequest is what a client said, and when.
type syncRequest struct {
	tc, lag, offset int64
	measured        bool // the client knows its lag
	at              int64
}

type requestKey struct{}

func newWithClock(accuracy time.Duration, now func() time.Time) comet.Extension {
	return comet.Extension{
		Incoming: func(m *comet.Message) bool {
			if bayeux.KindOf(m.Channel) != bayeux.Meta {
				return true
			}
			a, ok := parseRequest(m.ExtField(key))
			if !ok {
				return true
			}
			a.at = now().UnixMilli()
			if a.measured && m.From != nil {
				m.From.SetAttribute(Lag, a.lag)
			}
			m.SetValue(requestKey{}, a)
			return true
		},
		Reply: func(m *comet.Message) bool {
			if a, ok := m.Value(requestKey{}).(syncRequest); ok {
				m.Reply.SetExt(key, replyExt(a, accuracy, now().UnixMilli()))
			}
			return true
		},
	}
}

// replyExt is empty when the client is told nothing.
func replyExt(a syncRequest, accuracy time.Duration, now int64) bayeux.RawJSON {
	if !a.measured {
		return bayeux.RawJSON(fmt.Sprintf(`{"tc":%d,"ts":%d,"p":%d}`, a.tc, a.at, now-a.at))
	}
	wrong := a.tc + a.offset + a.lag - a.at
	if a.lag != 0 && max(wrong, -wrong) < accuracy.Milliseconds() {
		return ""
	}
	return bayeux.RawJSON(fmt.Sprintf(`{"tc":%d,"ts":%d,"p":%d,"a":%d}`, a.tc, a.at, now-a.at, wrong))
}

func parseRequest(said bayeux.RawJSON) (a syncRequest, ok bool) {
	a.tc, ok = parseMillis(said.Field("tc"))
	if !ok {
		return a, false
	}
	lag := said.Field("l")
	if lag == "" {
		return a, true
	}
	a.measured = true
	a.lag, ok = parseMillis(lag)
	if !ok {
		return a, false
	}
	if offset := said.Field("o"); offset != "" {
		a.offset, ok = parseMillis(offset)
	}
	return a, ok
}

// parseMillis parses a number of milliseconds, truncating any fraction. It rejects values beyond ±2^53.
func parseMillis(r bayeux.RawJSON) (int64, bool) {
	v, err := strconv.ParseFloat(string(r), 64)
	if err != nil || v < -1<<53 || v > 1<<53 {
		return 0, false
	}
	return int64(v), true
}
