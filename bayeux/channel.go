package bayeux

import (
	"errors"
	"regexp"
	"slices"
	"strings"
)

// The meta channels of the protocol.
const (
	MetaHandshake   = "/meta/handshake"
	MetaConnect     = "/meta/connect"
	MetaSubscribe   = "/meta/subscribe"
	MetaUnsubscribe = "/meta/unsubscribe"
	MetaDisconnect  = "/meta/disconnect"

	// MetaHistory is Halley's own; package resume describes it.
	MetaHistory = "/meta/history"
)

// Kind is the kind of a channel, which determines what publishing to it means.
type Kind int

const (
	// Broadcast channels fan out to their subscribers.
	Broadcast Kind = iota
	// Meta channels ("/meta/…") are the protocol itself.
	Meta
	// Service channels ("/service/…") go to the server and to nobody else.
	Service
)

// KindOf returns the kind of a channel. As in CometD, the names /meta and /service alone are
// broadcast channels.
func KindOf(channel string) Kind {
	switch {
	case strings.HasPrefix(channel, "/meta/"):
		return Meta
	case strings.HasPrefix(channel, "/service/"):
		return Service
	}
	return Broadcast
}

// MaxChannelLen is the maximum length of a channel name, in bytes.
const MaxChannelLen = 1024

// ErrChannel means that a channel name is invalid.
var ErrChannel = errors.New("invalid channel name")

// ValidChannel reports whether name is a valid channel name: a slash, then non-empty segments
// separated by slashes, made of the characters that CometD accepts. * and ** are allowed only as
// the whole last segment. As in CometD, one trailing slash is tolerated; [CleanChannel] removes it.
func ValidChannel(name string) bool {
	if len(name) < 2 || len(name) > MaxChannelLen || name[0] != '/' {
		return false
	}
	for i := range len(name) {
		if !channelChar[name[i]] {
			return false
		}
	}
	rest := CleanChannel(name)[1:]
	if rest == "" {
		return false
	}
	for {
		segment, tail, more := strings.Cut(rest, "/")
		isWildcard := segment == "*" || segment == "**"
		if segment == "" || (more && isWildcard) {
			return false
		}
		if !more {
			return true
		}
		rest = tail
	}
}

// CleanChannel removes one trailing slash from a channel name.
func CleanChannel(name string) string {
	if len(name) > 1 {
		return strings.TrimSuffix(name, "/")
	}
	return name
}

// channelChar holds the characters of CometD's Bayeux.Validator.
var channelChar = func() (set [256]bool) {
	for c := range 256 {
		b := byte(c)
		set[c] = ('0' <= b && b <= '9') || ('A' <= b && b <= 'Z') || ('a' <= b && b <= 'z') ||
			strings.IndexByte(" !#$()*+-./@_{}~", b) >= 0
	}
	return set
}()

// IsWild reports whether a channel name is a pattern. /foo/* matches one more segment, /foo/** one
// or more.
func IsWild(name string) bool {
	return strings.HasSuffix(name, "/*") || strings.HasSuffix(name, "/**")
}

// Covering returns the channels and patterns whose subscribers get the messages of a channel: the
// channel itself, then the patterns that match it, most specific first. For /a/b these are /a/b,
// /a/*, /a/**, /**.
func Covering(channel string) []string {
	out := make([]string, 1, 2+strings.Count(channel, "/"))
	out[0] = channel
	parent := channel[:strings.LastIndexByte(channel, '/')]
	if !IsWild(channel) {
		out = append(out, parent+"/*")
	}
	if !strings.HasSuffix(channel, "/**") {
		out = append(out, parent+"/**")
	}
	for parent != "" {
		parent = parent[:strings.LastIndexByte(parent, '/')]
		out = append(out, parent+"/**")
	}
	return out
}

// ValidID reports whether id is a valid message id. As in CometD, it must consist of one or more
// letters and digits.
func ValidID(id string) bool {
	for i := range len(id) {
		switch c := id[i]; {
		case '0' <= c && c <= '9', 'A' <= c && c <= 'Z', 'a' <= c && c <= 'z':
		default:
			return false
		}
	}
	return id != ""
}

// Covers reports whether a subscription to pattern gets all that one to name gets. Each may be a channel or a pattern.
func Covers(pattern, name string) bool {
	if prefix, ok := strings.CutSuffix(pattern, "/**"); ok {
		return len(name) > len(prefix) && name[len(prefix)] == '/' && strings.HasPrefix(name, prefix)
	}
	if prefix, ok := strings.CutSuffix(pattern, "/*"); ok {
		return strings.LastIndexByte(name, '/') == len(prefix) && strings.HasPrefix(name, prefix) && !strings.HasSuffix(name, "/**")
	}
	return pattern == name
}

var (
	blankSegment    = regexp.MustCompile(`/ +/`)
	variableSegment = regexp.MustCompile(`/\{\w+\}/`)
)

// CometDTakes reports whether CometD's Java library reads a valid, clean name as it is meant. It trims a final blank, which
// gives another channel, and throws on a segment of blanks and on a pattern with a {variable}.
func CometDTakes(name string) bool {
	return !strings.HasSuffix(name, " ") &&
		!(strings.Contains(name, " /") && blankSegment.MatchString(name)) &&
		!(IsWild(name) && variableSegment.MatchString(name))
}

// IsFaye reports whether a handshake comes from Faye's client, which offers connection types that no other has.
func IsFaye(handshake *Message) bool {
	types, _ := handshake.SupportedConnectionTypes.Strings()
	return slices.Contains(types, "in-process") || slices.Contains(types, "eventsource")
}

// FayeTakes reports whether Faye's client can take a message on a valid, clean channel. It throws on the characters that
// CometD has added to Bayeux's grammar.
func FayeTakes(channel string) bool { return !strings.ContainsAny(channel, " #*+.{}") }
