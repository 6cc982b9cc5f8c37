package natslog

import (
	"crypto/rand"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/store/pack"
)

// The keys of a stream's metadata.
const (
	KeyPrefix   = "halley."
	LayoutKey   = KeyPrefix + "layout"
	LogKey      = KeyPrefix + "log"
	CoverageKey = KeyPrefix + "coverage"
	WishesKey   = KeyPrefix + "wishes"
	JumpsKey    = KeyPrefix + "jumps"
	MovedToKey  = KeyPrefix + "moved-to"
	// DeferredAgeKey has the limit on age of a log in which nothing expires until a comet has set its own.
	DeferredAgeKey = KeyPrefix + "restored-age"
	// ErasedKey has the end of the log at the last erasure.
	ErasedKey = KeyPrefix + "erased"
	// ErasedAtKey has the time of that erasure, in the form of RFC 3339.
	ErasedAtKey = KeyPrefix + "erased-at"
	// DefaultAgeKey is present if the comets have not set a limit on age, and so keep a higher one that they find.
	DefaultAgeKey = KeyPrefix + "default-age"
)

// The values of [LayoutKey].
const (
	// Plain is an open log whose positions are its sequence numbers.
	Plain = "1"
	// Jumping is an open log with [Jumps], which a reader of Plain would not see.
	Jumping = "2"
	// Packed is like Jumping, and some of its records are packs.
	Packed = "3"

	// Restoring, Moving and Moved are closed logs, which comets of all releases refuse.
	Restoring = "restoring"
	Moving    = "moving"
	Moved     = "moved"
)

// ClosedTime is the least time from the closing of a log until another one is opened in its place. What a comet has learnt
// about a log within less than that time therefore still holds.
const ClosedTime = 3 * time.Second

// IsFresh reports whether the response to a request that was sent at a time still holds, because no other log can have taken
// the place of its own. It also asks the wall clock, because the monotonic one may stand still while a machine is suspended.
func IsFresh(asked time.Time) bool {
	const life = ClosedTime - 500*time.Millisecond
	now := time.Now()
	return now.Sub(asked) < life && now.Round(0).Sub(asked) < life
}

// DuplicateWindow is how long a stream remembers keys, in memory.
const DuplicateWindow = 2 * time.Minute

// ErrLayout means that comets cannot use the stream.
var ErrLayout = errors.New("the store has an unknown layout")

// ErrNoLog is followed by the name of the log.
var ErrNoLog = errors.New("the store has no log")

// The errors of closed logs.
var (
	ErrRestoring error = ClosedError("the log is closed, because a restore, an erasure or a move into this store is running or was interrupted; if none is running, repeat that command")
	ErrMoving    error = ClosedError("the log is closed, because a move to another store is running or was interrupted")
	ErrMoved     error = ClosedError(store.ErrMoved.Error())
)

// ClosedError says why a log is closed. Anybody may read it.
type ClosedError string

func (e ClosedError) Error() string { return string(e) }

// Is lets the error count as [ErrLayout], and those of a move as [store.ErrMoved].
func (e ClosedError) Is(target error) bool {
	return target == ErrLayout || (target == store.ErrMoved && error(e) != ErrRestoring)
}

// MovedError is an [ErrMoved] with the details.
type MovedError struct {
	// Log is the ID of the log, and To the value of the setting for its new store.
	Log, To string
}

func (e MovedError) Error() string { return fmt.Sprintf("%v: %.500s", ErrMoved, e.To) }

func (MovedError) Unwrap() error { return ErrMoved }

// Layout has the name of a log's stream, and the prefixes of its subjects.
type Layout struct{ Stream, Log, Live string }

// StreamPrefix begins the name of each log's stream.
const StreamPrefix = "halley-"

// LayoutOf returns the layout for the name of a log.
func LayoutOf(name string) Layout {
	return Layout{StreamPrefix + name, "halley." + name + ".log.", "halley." + name + ".live."}
}

// IsPack reports whether a record is a pack.
func (l Layout) IsPack(m Message) bool { return strings.TrimPrefix(m.Subject, l.Log) == pack.Token }

// NewStream returns the configuration of a new stream, without its limits.
func (l Layout) NewStream(first uint64) js.StreamConfig {
	return js.StreamConfig{
		Name:        l.Stream,
		Subjects:    []string{l.Log + ">"},
		RePublish:   &js.RePublish{Source: l.Log + ">", Destination: l.Live + ">"},
		Storage:     js.FileStorage,
		Replicas:    3,
		FirstSeq:    first,
		AllowDirect: true,
		DenyDelete:  true,
		DenyPurge:   true,
		Metadata:    map[string]string{LayoutKey: Plain, LogKey: rand.Text(), CoverageKey: "{}"},
	}
}

// CheckOpen returns an [ErrLayout] unless comets may use a stream.
func CheckOpen(cfg js.StreamConfig) error {
	switch version := cfg.Metadata[LayoutKey]; version {
	case Plain, Jumping, Packed:
		return nil
	case Restoring:
		return ErrRestoring
	case Moving:
		return ErrMoving
	case Moved:
		return MovedError{Log: cfg.Metadata[LogKey], To: cfg.Metadata[MovedToKey]}
	case "":
		return fmt.Errorf("%w: the stream %s is not Halley's; name another log in the path of the store's URL", ErrLayout, cfg.Name)
	default:
		return fmt.Errorf("%w: the stream %s has version %.20q, and this release knows none above %s; run the release that made it",
			ErrLayout, cfg.Name, version, Packed)
	}
}

// IsClosed reports whether a command has closed a stream.
func IsClosed(cfg js.StreamConfig) bool {
	_, isClosed := errors.AsType[ClosedError](CheckOpen(cfg))
	return isClosed
}

// DeferredAge returns the limit on age that a log had, if that is lifted until a comet sets its own.
func DeferredAge(maxAge time.Duration, metadata map[string]string) (age time.Duration, isDeferred bool) {
	age, err := time.ParseDuration(metadata[DeferredAgeKey])
	return age, err == nil && maxAge == 0
}

// These fields of the header have the sender and the origin of a message that is a record of its own.
const (
	UserHeader   = "Halley-User"
	OriginHeader = "Halley-Origin"
)

// ChannelOf returns the channel of a subject without the log's prefix.
func ChannelOf(subject string) string { return "/" + Unescape(strings.ReplaceAll(subject, ".", "/")) }

// AppendEscaped appends a text in a form that fits a token of a subject, and a header.
func AppendEscaped(out []byte, text string) []byte {
	const hex = "0123456789ABCDEF"
	for _, c := range []byte(text) {
		if ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z') || ('0' <= c && c <= '9') || c == '-' || c == '_' {
			out = append(out, c)
		} else {
			out = append(out, '%', hex[c>>4], hex[c&15])
		}
	}
	return out
}

// Unescape leaves alone what [AppendEscaped] cannot have written: one message of another program must not block the log.
func Unescape(text string) string {
	if plain, err := url.PathUnescape(text); err == nil {
		return plain
	}
	return text
}
