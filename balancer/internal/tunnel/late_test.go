package tunnel

import (
	"bytes"
	"compress/flate"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/net/wsframe/wsframetest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// text is a frame of the client's with a whole message, and answer that of the tunnel's owner to it.
func text(message string) []byte { return wsframetest.Frame(1, true, []byte(message), true) }
func answer(to string) []byte    { return wsframetest.Frame(1, true, []byte("no "+to), false) }

// lateCases are frames that clients send after their comet got a close frame, with the answers.
var lateCases = []struct {
	name        string
	said, heard []byte
}{
	{"nothing", nil, nil},
	{"a message", text("a"), answer("a")},
	{"several", slices.Concat(text("a"), text("b"), text("c")), slices.Concat(answer("a"), answer("b"), answer("c"))},
	{"one with a mask", wsframe.AppendMasked(nil, 0x81, 0x12345678, []byte("masked")), answer("masked")},
	{"a large one", text(strings.Repeat("x", 50_000)), answer(strings.Repeat("x", 50_000))},
	{"one that needs no answer", slices.Concat(text("ignore"), text("b")), answer("b")},
	{"fragments, and a ping between them", slices.Concat(
		wsframetest.Frame(1, false, []byte("in "), true), wsframetest.Frame(9, true, []byte("ping"), true),
		wsframetest.Frame(0, false, nil, true), wsframetest.Frame(0, true, []byte("pieces"), true),
	), answer("in pieces")},
	{"a binary one", slices.Concat(wsframetest.Frame(2, true, []byte("bytes"), true), text("b")), answer("b")},
	{"compressed ones", slices.Concat(compressed(false, "again and again", "again and again")...), slices.Concat(answer("again and again"), answer("again and again"))},
	{"compressed ones with a context", slices.Concat(compressed(true, "again and again", "again and again", "else")...), slices.Concat(answer("again and again"), answer("else"))},
	{"more than is read", slices.Concat(text("a"), text(strings.Repeat("x", maxLateBytes+1)), text("b")), answer("a")},
	{"more than is kept", slices.Concat(text(strings.Repeat("x", maxLateBytes/2)), text(strings.Repeat("y", maxLateBytes/2)), text("b")), answer(strings.Repeat("x", maxLateBytes/2))},
	{"more than is decompressed", slices.Concat(compressed(false, strings.Repeat("x", maxLateBytes+1), "b")...), answer("b")},
	{"no frames", slices.Concat(text("a"), []byte("GET / HTTP/1.1"), text("b")), answer("a")},
	{"the end", slices.Concat(text("a"), wsframetest.Frame(8, true, []byte{3, 232}, true)), answer("a")},
}

// compressed are frames of a client that keeps its context from message to message, or does not.
func compressed(keeps bool, messages ...string) (frames [][]byte) {
	var out bytes.Buffer
	z, _ := flate.NewWriter(&out, flate.BestCompression)
	for _, m := range messages {
		out.Reset()
		if !keeps {
			z.Reset(&out)
		}
		io.WriteString(z, m)
		z.Flush()
		frames = append(frames, wsframetest.Frame(wsframe.Compressed|1, true, bytes.TrimSuffix(out.Bytes(), []byte{0, 0, 0xff, 0xff}), true))
	}
	return frames
}

var (
	cometSays    = wsframetest.Frame(1, true, []byte("a last word"), false)
	cometGoes    = wsframetest.Frame(8, true, []byte{3, 233}, false)
	toldTheComet = []byte{0x88, 0x8a} // how the close frame begins that it gets
)

// Late messages are refused between the comet's last message and the close frame.
func TestGoroutineDriverRefusesLateMessages(t *testing.T) { everyKind(t, testPairRefusesLateMessages) }

func testPairRefusesLateMessages(t *testing.T, k kind) {
	for _, tc := range lateCases {
		t.Run(tc.name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				p := k.startPair(t, time.Minute)
				p.CloseGracefully(Stopping)
				p.expectBytes(t, p.comet, toldTheComet)
				io.CopyN(io.Discard, p.comet, 14)
				if len(tc.said) > 0 {
					go p.client.Write(tc.said)
				}
				synctest.Wait()
				go p.comet.Write(slices.Concat(cometSays, cometGoes))
				p.expectBytes(t, p.client, cometSays, tc.heard, wsframe.CloseFrame(wsframe.GoingAway))
				p.expectEOF(t, p.client)
				p.expectElapsed(t, probeTime[clientSide], "the client is told")
				p.client.Close()
				p.expectEOF(t, p.comet)
				p.comet.Close()
				if why := <-p.ended; why != Stopping || p.in != 0 {
					t.Errorf("ended by %v, %d bytes in", why, p.in)
				}
			})
		})
	}
}

// The client has answerTime to finish a partial message.
func TestGoroutineDriverHearsAMessageOut(t *testing.T) { everyKind(t, testPairHearsAMessageOut) }

func testPairHearsAMessageOut(t *testing.T, k kind) {
	for _, tc := range []struct {
		name  string
		rest  bool
		after time.Duration
	}{{"its rest comes", true, answerTime / 2}, {"it does not", false, answerTime}} {
		t.Run(tc.name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				p := k.startPair(t, time.Minute)
				p.CloseGracefully(Draining)
				expectCloseFrame(t, p.comet, Draining)
				said := wsframetest.Frame(1, false, []byte("half"), true)
				p.client.Write(slices.Concat(text("whole"), said))
				go p.comet.Write(cometGoes)
				var heard []byte
				if tc.rest {
					time.AfterFunc(tc.after, func() { p.client.Write(wsframetest.Frame(0, true, []byte(" a message"), true)) })
					heard = answer("half a message")
				}
				p.expectBytes(t, p.client, answer("whole"), heard, wsframe.CloseFrame(wsframe.Restart))
				p.expectElapsed(t, tc.after, "the client is told")
				p.client.Close()
				p.comet.Close()
				<-p.ended
			})
		})
	}
}

// The comet gets its close frame between two messages, never between fragments.
func TestGoroutineDriverPassesAMessageWhole(t *testing.T) { everyKind(t, testPairPassesAMessageWhole) }

func testPairPassesAMessageWhole(t *testing.T, k kind) {
	testenv.Run(t, func(t *testing.T) {
		p := k.startPair(t, time.Minute)
		begin, rest := wsframetest.Frame(1, false, []byte("be"), true), wsframetest.Frame(0, true, []byte("gun"), true)
		p.client.Write(begin)
		p.expectBytes(t, p.comet, begin)
		p.CloseGracefully(Stopping)
		synctest.Wait()
		go p.client.Write(slices.Concat(rest, text("late")))
		p.expectBytes(t, p.comet, rest, toldTheComet)
		io.CopyN(io.Discard, p.comet, 14)
		go p.comet.Write(cometGoes)
		p.expectBytes(t, p.client, answer("late"), wsframe.CloseFrame(wsframe.GoingAway))
		p.client.Close()
		p.comet.Close()
		<-p.ended
	})
}

// For any input, the answers are whole frames, do not depend on how it is split, and stay within their limits.
func FuzzLateMessages(f *testing.F) {
	for _, tc := range lateCases {
		if len(tc.said) < 1000 {
			f.Add(tc.said, byte(0))
			f.Add(tc.said, byte(5))
		}
	}
	f.Fuzz(func(t *testing.T, said []byte, step byte) {
		whole, pieces := newLateMessages(&owner{}), newLateMessages(&owner{})
		whole.feed(slices.Clone(said))
		for piece := range slices.Chunk(slices.Clone(said), int(step)+1) {
			pieces.feed(piece)
		}
		if !bytes.Equal(whole.answers, pieces.answers) || whole.betweenMessages() != pieces.betweenMessages() {
			t.Fatalf("at once: % x %v\nin pieces: % x %v", whole.answers, whole.betweenMessages(), pieces.answers, pieces.betweenMessages())
		}
		var frames wsframe.Follower
		frames.Feed(whole.answers)
		if !frames.AtMessageBoundary() || len(whole.answers) > maxLateBytes+10 {
			t.Fatalf("% x", whole.answers)
		}
	})
}

// muteOwner counts the messages that it is to refuse, and answers none, so that no limit on answers applies.
type muteOwner struct {
	Owner
	asked int
}

func (o *muteOwner) Refuse([]byte) []byte { o.asked++; return nil }

// A few kilobytes of late messages can inflate to megabytes.
func TestInflatingOfLateMessagesIsBounded(t *testing.T) {
	t.Parallel()
	for size, want := range map[int]int{maxLateBytes: maxInflated / maxLateBytes, maxLateBytes + 1: 0} {
		frame := wsframe.TextFrame(true, bytes.Repeat([]byte("x"), size))
		h, n := wsframe.ParseHeader(frame)
		o := new(muteOwner)
		w := newLateMessages(o)
		w.feed(bytes.Repeat(wsframe.AppendMasked(nil, h.First, 1, frame[n:]), 50))
		if !w.discarding || o.asked != want {
			t.Errorf("messages of %d bytes: %d were handled, want %d; it has stopped: %v", size, o.asked, want, w.discarding)
		}
	}
}
