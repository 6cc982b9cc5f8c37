package bayeux

import (
	"strconv"
	"time"

	"github.com/tidwall/gjson"
)

// Reconnect is what an [Advice] asks a client to do.
type Reconnect string

const (
	// ReconnectRetry: send /meta/connect again after the interval.
	ReconnectRetry Reconnect = "retry"
	// ReconnectHandshake: send a new handshake. It is used only in unsuccessful replies, since
	// CometD's JavaScript client throws an exception if a successful one has it.
	ReconnectHandshake Reconnect = "handshake"
	// ReconnectNone: do not reconnect.
	ReconnectNone Reconnect = "none"
)

// Advice tells a client how to continue. CometD's JavaScript client replaces its whole advice with
// each new one and fills missing fields with its own defaults, so interval and timeout are always
// written together. On the wire, durations are whole milliseconds.
type Advice struct {
	Reconnect Reconnect
	// Interval is the pause between an answer and the next /meta/connect.
	Interval time.Duration
	// Timeout is how long the server may hold the next /meta/connect. If negative, it is omitted.
	Timeout time.Duration
	// MaxInterval is how long a session lives between connects. If 0, it is omitted.
	MaxInterval time.Duration
	// MultipleClients warns that several sessions share one browser.
	MultipleClients bool
}

// AppendJSON appends the advice as a JSON object.
func (a *Advice) AppendJSON(dst []byte) []byte {
	dst = append(dst, `{"reconnect":"`...)
	dst = append(dst, a.Reconnect...)
	dst = append(dst, `","interval":`...)
	dst = strconv.AppendInt(dst, a.Interval.Milliseconds(), 10)
	if a.Timeout >= 0 {
		dst = append(dst, `,"timeout":`...)
		dst = strconv.AppendInt(dst, a.Timeout.Milliseconds(), 10)
	}
	if a.MaxInterval > 0 {
		dst = append(dst, `,"maxInterval":`...)
		dst = strconv.AppendInt(dst, a.MaxInterval.Milliseconds(), 10)
	}
	if a.MultipleClients {
		dst = append(dst, `,"multiple-clients":true`...)
	}
	return append(dst, '}')
}

// MaxAdviceDuration bounds the durations that ParseAdvice returns, so that no
// number on the wire overflows a time.Duration.
const MaxAdviceDuration = 24 * time.Hour

// ParseAdvice parses an advice. Missing or invalid durations are -1. ok is false if r is not an
// object.
func ParseAdvice(r RawJSON) (a Advice, ok bool) {
	obj := gjson.Parse(string(r))
	if !obj.IsObject() {
		return Advice{Interval: -1, Timeout: -1}, false
	}
	return Advice{
		Reconnect:       Reconnect(r.Field("reconnect").Text()),
		Interval:        parseMillis(r.Field("interval")),
		Timeout:         parseMillis(r.Field("timeout")),
		MaxInterval:     max(0, parseMillis(r.Field("maxInterval"))),
		MultipleClients: r.Field("multiple-clients") == "true",
	}, true
}

// parseMillis reads a number of milliseconds; absent, malformed or negative is -1.
func parseMillis(r RawJSON) time.Duration {
	v := gjson.Parse(string(r))
	if v.Type != gjson.Number || v.Num < 0 {
		return -1
	}
	if v.Num >= float64(MaxAdviceDuration.Milliseconds()) {
		return MaxAdviceDuration
	}
	return time.Duration(v.Num) * time.Millisecond
}
