package wsframe

import (
	"bytes"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/klauspost/compress/flate"
)

// AcceptDeflate answers the first offer of permessage-deflate that can be met (RFC 7692,
// 5.1 and 7.1), or nothing: then messages go uncompressed. No context is kept between
// messages in either direction, which a server may always choose.
func AcceptDeflate(offers [][]byte) string {
	for _, list := range offers {
		for offer := range strings.SplitSeq(string(list), ",") {
			if answer, ok := acceptDeflateOffer(offer); ok {
				return answer
			}
		}
	}
	return ""
}

// maxWindowBits is the window that messages are compressed with: a client with a smaller
// one could not read them.
const maxWindowBits = 15

func acceptDeflateOffer(offer string) (answer string, ok bool) {
	name, parameters, more := strings.Cut(offer, ";")
	if strings.TrimSpace(name) != perMessageDeflate {
		return "", false
	}
	answer = "permessage-deflate; server_no_context_takeover; client_no_context_takeover"
	var seen []string
	for more {
		var parameter string
		parameter, parameters, more = strings.Cut(parameters, ";")
		name, value, valued := strings.Cut(parameter, "=")
		name, value = strings.TrimSpace(name), trimQuotes(strings.TrimSpace(value))
		if slices.Contains(seen, name) {
			return "", false
		}
		seen = append(seen, name)
		switch name {
		case serverNoContext, clientNoContext:
			if valued {
				return "", false
			}
		case "client_max_window_bits":
			// This is only a hint, and any client window size can be decompressed.
			if valued && !isWindowBits(value) {
				return "", false
			}
		case "server_max_window_bits":
			if value != strconv.Itoa(maxWindowBits) {
				return "", false
			}
			answer += "; server_max_window_bits=" + value
		default:
			return "", false
		}
	}
	return answer, true
}

// isWindowBits tells whether a value is a number from 8 to 15 without leading zeros.
func isWindowBits(value string) bool {
	n, err := strconv.Atoi(value)
	return err == nil && n >= 8 && n <= maxWindowBits && strconv.Itoa(n) == value
}

// trimQuotes takes the quotes off a value: both forms mean the same (RFC 6455, 9.1).
func trimQuotes(value string) string {
	if len(value) >= 2 && value[0] == '"' && value[len(value)-1] == '"' {
		return value[1 : len(value)-1]
	}
	return value
}

// inflater decompresses messages, each by itself (RFC 7692 without context
// takeover).
type inflater struct {
	from  bytes.Reader
	tail  strings.Reader
	flate io.ReadCloser // a flate.Resetter, too
	out   bytes.Buffer
}

// inflateTail is what the sender left out, and an empty last block, so that the
// reader sees an end.
const inflateTail = "\x00\x00\xff\xff" + "\x01\x00\x00\xff\xff"

var inflaters = sync.Pool{New: func() any { return new(inflater) }}

// keepInflated is how large a buffer is kept for the next message, in bytes.
const keepInflated = 64 << 10

// Inflate decompresses a message and gives it to use, which must not keep it. A
// message of more than limit bytes is given as one of limit+1 bytes.
func Inflate(compressed []byte, limit int, use func([]byte)) error {
	z := inflaters.Get().(*inflater)
	defer z.release()
	z.from.Reset(compressed)
	z.tail.Reset(inflateTail)
	in := io.MultiReader(&z.from, &z.tail)
	if z.flate == nil {
		z.flate = flate.NewReader(in)
	} else if err := z.flate.(flate.Resetter).Reset(in, nil); err != nil {
		return err
	}
	z.out.Reset()
	if _, err := z.out.ReadFrom(io.LimitReader(z.flate, min(int64(limit), math.MaxInt64-1)+1)); err != nil {
		return err
	}
	use(z.out.Bytes())
	return nil
}

// release drops the current message's input and any oversized buffer, and returns z to the pool.
func (inf *inflater) release() {
	inf.from.Reset(nil)
	if inf.out.Cap() > keepInflated {
		inf.out = bytes.Buffer{}
	}
	inflaters.Put(inf)
}
