package accesslog

import (
	"crypto/tls"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/halleycomet/halley/internal/program/escape"
)

// Format is how the lines look.
type Format string

// The formats.
const (
	// JSON is one object a line, with everything that is known.
	JSON Format = "json"
	// Combined is the combined format of Apache and nginx.
	Combined Format = "combined"
)

// maxText limits each client-supplied field of a line, in bytes.
const maxText = 2048

// appendJSON appends an entry as a JSON object. Times are in seconds.
func appendJSON(dst []byte, e *Entry) []byte {
	dst = append(dst, `{"time":"`...)
	dst = e.Ended.UTC().AppendFormat(dst, "2006-01-02T15:04:05.000Z07:00")
	dst = append(dst, `","client":"`...)
	if e.Request.Client.IsValid() {
		dst = e.Request.Client.AppendTo(dst)
	}
	dst = append(dst, `","kind":"`...)
	dst = append(dst, e.Kind...)
	dst = append(dst, `","method":`...)
	dst = appendJSONString(dst, e.Request.Method)
	dst = append(dst, `,"path":`...)
	dst = appendJSONString(dst, e.Request.Target)
	dst = append(dst, `,"proto":`...)
	dst = appendJSONString(dst, e.Request.Proto)
	dst = append(dst, `,"host":`...)
	dst = appendJSONString(dst, e.Request.Host)
	dst = append(dst, `,"status":`...)
	dst = strconv.AppendInt(dst, int64(e.Status), 10)
	dst = append(dst, `,"in":`...)
	dst = strconv.AppendInt(dst, e.In, 10)
	dst = append(dst, `,"out":`...)
	dst = strconv.AppendInt(dst, e.Out, 10)
	dst = append(dst, `,"seconds":`...)
	dst = appendSeconds(dst, e.Ended.Sub(e.Began))
	dst = append(dst, `,"waited":`...)
	dst = appendSeconds(dst, e.Waited)
	dst = append(dst, `,"by":"`...)
	dst = append(dst, e.By...)
	dst = append(dst, `","comet":`...)
	dst = appendJSONString(dst, []byte(e.Comet))
	dst = append(dst, `,"reason":"`...)
	dst = append(dst, e.Reason...)
	dst = append(dst, '"')
	if e.UnknownSession {
		dst = append(dst, `,"unknown_session":true`...)
	}
	if e.Cut {
		dst = append(dst, `,"cut":true`...)
	}
	if e.End != "" {
		dst = append(dst, `,"end":"`...)
		dst = append(dst, e.End...)
		dst = append(dst, '"')
	}
	for _, text := range []struct {
		name  string
		value []byte
	}{{"agent", e.Request.Agent}, {"referer", e.Request.Referer}, {"request_id", e.Request.ID}} {
		if len(text.value) > 0 {
			dst = append(dst, `,"`...)
			dst = append(dst, text.name...)
			dst = append(dst, `":`...)
			dst = appendJSONString(dst, text.value)
		}
	}
	if e.Request.TLS != 0 {
		dst = append(dst, `,"tls":"`...)
		dst = append(dst, tls.VersionName(e.Request.TLS)...)
		dst = append(dst, '"')
	}
	return append(dst, '}', '\n')
}

func appendSeconds(dst []byte, d time.Duration) []byte {
	return strconv.AppendFloat(dst, d.Seconds(), 'f', 6, 64)
}

// appendJSONString appends a JSON string: control characters are escaped, invalid UTF-8 is replaced, and a long
// text is cut.
func appendJSONString(dst, text []byte) []byte {
	const hex = "0123456789abcdef"
	cut := len(text) > maxText
	if cut {
		text = text[:maxText]
	}
	dst = append(dst, '"')
	for len(text) > 0 {
		c := text[0]
		switch {
		case c == '"', c == '\\':
			dst = append(dst, '\\', c)
		case c < ' ', c == 0x7f:
			dst = append(dst, '\\', 'u', '0', '0', hex[c>>4], hex[c&15])
		case c < utf8.RuneSelf:
			dst = append(dst, c)
		default:
			r, n := utf8.DecodeRune(text)
			if escape.IsControl(r) {
				dst = append(dst, escape.Text(string(r))...)
			} else {
				dst = utf8.AppendRune(dst, r)
			}
			text = text[n:]
			continue
		}
		text = text[1:]
	}
	if cut {
		dst = append(dst, "…"...)
	}
	return append(dst, '"')
}

// appendCombined appends an entry in the combined format. As in Apache's, quotes, backslashes, control
// characters and everything beyond ASCII are escaped.
func appendCombined(dst []byte, e *Entry) []byte {
	if e.Request.Client.IsValid() {
		dst = e.Request.Client.AppendTo(dst)
	} else {
		dst = append(dst, '-')
	}
	dst = append(dst, " - - ["...)
	dst = e.Ended.AppendFormat(dst, "02/Jan/2006:15:04:05 -0700")
	dst = append(dst, `] "`...)
	dst = appendEscaped(dst, e.Request.Method)
	dst = append(dst, ' ')
	dst = appendEscaped(dst, e.Request.Target)
	dst = append(dst, ' ')
	dst = appendEscaped(dst, e.Request.Proto)
	dst = append(dst, `" `...)
	dst = strconv.AppendInt(dst, int64(e.Status), 10)
	dst = append(dst, ' ')
	dst = strconv.AppendInt(dst, e.Out, 10)
	for _, text := range [][]byte{e.Request.Referer, e.Request.Agent} {
		dst = append(dst, ` "`...)
		if len(text) == 0 {
			dst = append(dst, '-')
		}
		dst = appendEscaped(dst, text)
		dst = append(dst, '"')
	}
	return append(dst, '\n')
}

func appendEscaped(dst, text []byte) []byte {
	const hex = "0123456789abcdef"
	for i, c := range text {
		switch {
		case i == maxText:
			return append(dst, "..."...)
		case c == '"', c == '\\':
			dst = append(dst, '\\', c)
		case c < ' ', c >= 0x7f:
			dst = append(dst, '\\', 'x', hex[c>>4], hex[c&15])
		default:
			dst = append(dst, c)
		}
	}
	return dst
}
