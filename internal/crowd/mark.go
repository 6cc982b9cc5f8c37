package crowd

import (
	"bytes"
	"crypto/rand"
	"iter"
	"strconv"
	"strings"
	"time"
)

// MinSize is the smallest data size that fits the longest mark.
const MinSize = 64

// Marks writes and finds the data of a run's messages.
type Marks struct {
	prefix []byte // hRUN-
	size   int
}

// Mark is what the data of a message says.
type Mark struct {
	Room int
	Seq  int64
	Sent time.Duration // on the clock of the run
}

// NewMarks returns the marks of a run, whose data is size bytes long as JSON.
func NewMarks(run string, size int) *Marks {
	return &Marks{prefix: []byte("h" + run + "-"), size: size}
}

// NewRunName draws the name of a run: eight letters and digits.
func NewRunName() string { return strings.ToLower(rand.Text()[:8]) }

// Append appends the data of a message as JSON.
func (ms *Marks) Append(dst []byte, m Mark) []byte {
	start := len(dst)
	dst = append(dst, '"')
	dst = append(dst, ms.prefix...)
	dst = strconv.AppendInt(dst, int64(m.Room), 10)
	dst = append(dst, '-')
	dst = strconv.AppendInt(dst, m.Seq, 10)
	dst = append(dst, '-')
	dst = strconv.AppendInt(dst, int64(m.Sent), 10)
	dst = append(dst, '-')
	for len(dst)-start < ms.size-1 {
		dst = append(dst, 'x')
	}
	return append(dst, '"')
}

// Next finds the next mark in the text of a frame or answer, and what follows it.
// The string is found wherever it stands, so that no JSON has to be parsed for each
// delivery: nothing else on a channel of this run holds the prefix.
func (ms *Marks) Next(text []byte) (m Mark, rest []byte, found bool) {
	for {
		at := bytes.Index(text, ms.prefix)
		if at < 0 {
			return Mark{}, nil, false
		}
		text = text[at+len(ms.prefix):]
		room, after, ok1 := cutNumber(text)
		seq, after, ok2 := cutNumber(after)
		sent, after, ok3 := cutNumber(after)
		if ok1 && ok2 && ok3 && room < MaxClients {
			return Mark{Room: int(room), Seq: seq, Sent: time.Duration(sent)}, after, true
		}
	}
}

// All returns the marks in a text, in order.
func (ms *Marks) All(text []byte) iter.Seq[Mark] {
	return func(yield func(Mark) bool) {
		m, rest, found := ms.Next(text)
		for found && yield(m) {
			m, rest, found = ms.Next(rest)
		}
	}
}

// cutNumber reads decimal digits up to a hyphen.
func cutNumber(text []byte) (n int64, rest []byte, ok bool) {
	for i, c := range text {
		switch {
		case c == '-' && i > 0:
			return n, text[i+1:], true
		case c < '0' || c > '9' || i >= 18:
			return 0, nil, false
		}
		n = n*10 + int64(c-'0')
	}
	return 0, nil, false
}
