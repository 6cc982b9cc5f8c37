package jetstream

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet/store"
)

const (
	layoutVersion = "1"
	// restoredVersion has jumps in its positions, which readers of version 1 would not see.
	restoredVersion = "2"

	layoutKey   = "halley.layout"
	logKey      = "halley.log"
	coverageKey = "halley.coverage"
	wishesKey   = "halley.wishes"
	jumpsKey    = "halley.jumps"

	originHeader = "Halley-Origin"
	maxOrigin    = 64
	userHeader   = "Halley-User"

	// duplicateWindow is how long the stream remembers keys, in memory.
	duplicateWindow = 2 * time.Minute
)

// ErrLayout means that the stream was made by a later release, or by another program.
var ErrLayout = errors.New("the store has an unknown layout")

// layout has the name of a log's stream, and the prefixes of its subjects.
type layout struct{ stream, log, live string }

func layoutOf(name string) layout {
	return layout{"halley-" + name, "halley." + name + ".log.", "halley." + name + ".live."}
}

// newStream returns the configuration of a new stream, without its limits.
func (l layout) newStream(first uint64) js.StreamConfig {
	return js.StreamConfig{
		Name:        l.stream,
		Subjects:    []string{l.log + ">"},
		RePublish:   &js.RePublish{Source: l.log + ">", Destination: l.live + ">"},
		Storage:     js.FileStorage,
		Replicas:    3,
		FirstSeq:    first,
		AllowDirect: true,
		DenyDelete:  true,
		DenyPurge:   true,
		Metadata:    map[string]string{layoutKey: layoutVersion, logKey: rand.Text(), coverageKey: "{}"},
	}
}

func (l layout) checkVersion(cfg js.StreamConfig) error {
	switch version := cfg.Metadata[layoutKey]; version {
	case layoutVersion, restoredVersion:
		return nil
	case "":
		return fmt.Errorf("%w: the stream %s is not Halley's; name another log in the path of the store's URL", ErrLayout, l.stream)
	default:
		return fmt.Errorf("%w: the stream %s has version %.20q, and this release knows none above %s; run the release that made it",
			ErrLayout, l.stream, version, restoredVersion)
	}
}

// subjectOf returns the subject of a channel, or the filter for a pattern.
func (l layout) subjectOf(channel string) (string, error) {
	if !bayeux.ValidChannel(channel) || strings.HasSuffix(channel, "/") {
		return "", fmt.Errorf("%w: %.80q", bayeux.ErrChannel, channel)
	}
	tokens := strings.Split(channel[1:], "/")
	for i, segment := range tokens {
		switch segment {
		case "*":
		case "**":
			tokens[i] = ">"
		default:
			tokens[i] = escape(segment)
		}
	}
	return l.log + strings.Join(tokens, "."), nil
}

func (l layout) encodeRecord(key string, r store.Record) (*nats.Msg, error) {
	subject, err := l.subjectOf(r.Channel)
	switch {
	case err != nil:
		return nil, err
	case strings.HasSuffix(subject, "*") || strings.HasSuffix(subject, ">"):
		return nil, fmt.Errorf("%.80q is a pattern", r.Channel)
	case len(r.Origin) > maxOrigin:
		return nil, fmt.Errorf("the origin is longer than %d bytes", maxOrigin)
	case key == "":
		key = rand.Text() // this append's own retries need one
	}
	id := sha256.Sum256([]byte(key))
	header := nats.Header{js.MsgIDHeader: {base64.RawURLEncoding.EncodeToString(id[:18])}}
	if r.Origin != "" {
		header.Set(originHeader, escape(r.Origin))
	}
	if r.User != "" {
		header.Set(userHeader, escape(r.User))
	}
	return &nats.Msg{Subject: subject, Header: header, Data: r.Message}, nil
}

// decodeRecord reads a message that was republished, or sent for a direct get.
func (l layout) decodeRecord(m *nats.Msg) (store.Record, error) {
	position, badPosition := strconv.ParseUint(m.Header.Get(js.SequenceHeader), 10, 64)
	at, badTime := time.Parse(time.RFC3339Nano, m.Header.Get(js.TimeStampHeaer))
	if err := errors.Join(badPosition, badTime); err != nil {
		return store.Record{}, fmt.Errorf("a message of the stream %s: %w", l.stream, err)
	}
	tokens := strings.TrimPrefix(m.Header.Get(js.SubjectHeader), l.log)
	return store.Record{
		Position: position,
		Time:     at,
		Channel:  "/" + unescape(strings.ReplaceAll(tokens, ".", "/")),
		Message:  m.Data,
		Origin:   unescape(m.Header.Get(originHeader)),
		User:     unescape(m.Header.Get(userHeader)),
	}, nil
}

func escape(text string) string {
	const hex = "0123456789ABCDEF"
	out := make([]byte, 0, 64)
	for _, c := range []byte(text) {
		if ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z') || ('0' <= c && c <= '9') || c == '-' || c == '_' {
			out = append(out, c)
		} else {
			out = append(out, '%', hex[c>>4], hex[c&15])
		}
	}
	return string(out)
}

// unescape leaves alone what escape cannot have written: one message of another program must not block the log.
func unescape(text string) string {
	if plain, err := url.PathUnescape(text); err == nil {
		return plain
	}
	return text
}
