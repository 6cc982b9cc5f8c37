package wssession_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/eventloop"
	"github.com/halleycomet/halley/balancer/internal/wssession"
	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/net/wsframe"
)

var start = time.Unix(1_000_000, 0)

// says is a frame of a client.
func says(text string) []byte {
	return wsframe.AppendMasked(nil, wsframe.Fin|wsframe.OpText, 0x01020304, []byte(text))
}

func deflated(text string) []byte {
	frame := wsframe.TextFrame(true, []byte(text))
	h, n := wsframe.ParseHeader(frame)
	return wsframe.AppendMasked(nil, h.First, 0x0a0b0c0d, frame[n:])
}

func hears(text string) []byte { return wsframe.TextFrame(false, []byte(text)) }

func lost(m *bayeux.Message) bayeux.Reply { return bayeux.ReplyTo(m).Fail(bayeux.ErrorSessionUnknown) }

const (
	connect   = `[{"id":"2","channel":"/meta/connect","clientId":"c"}]`
	subscribe = `[{"id":"3","channel":"/meta/subscribe","clientId":"c","subscription":"/a"}]`
	publish   = `[{"id":"4","channel":"/a","clientId":"c","data":{"successful":1}}]`
	goodbye   = `[{"id":"5","channel":"/meta/disconnect","clientId":"c"}]`
)

func reply(id, channel string) string {
	return fmt.Sprintf(`[{"id":%q,"channel":%q,"successful":true}]`, id, channel)
}

func TestLost(t *testing.T) {
	context := wsframe.Negotiated{Deflate: true, ServerContext: true}
	long := hears(`[{"channel":"/a","data":"` + strings.Repeat("x", 20_000) + `"},` + reply("4", "/a")[1:])
	packed := wsframe.TextFrame(true, []byte(`[{"id":"4","channel":"/a","successful":true,"data":"`+strings.Repeat("x", 100_000)+`"}]`))
	alone := wsframe.Negotiated{Deflate: true}
	for _, tc := range []struct {
		name  string
		terms wsframe.Negotiated
		said  [][]byte // by the client, and with a nil before it by the comet
		after time.Duration
		open  string // the ids that are replied to
		not   bool
	}{
		{name: "nothing was said"},
		{name: "a connect", said: [][]byte{says(connect)}, open: "2"},
		{name: "the connect last", said: [][]byte{says(connect), says(subscribe), says(publish)}, open: "3 4 2"},
		{name: "in one frame", said: [][]byte{says(connect[:len(connect)-1] + "," + publish[1:])}, open: "4 2"},
		{name: "answered", said: [][]byte{says(connect), says(subscribe), nil, hears(reply("3", "/meta/subscribe")), nil, hears(reply("2", "/meta/connect"))}},
		{name: "a message is no reply", said: [][]byte{says(publish), nil, hears(`[{"channel":"/a","id":"4","data":{"successful":true}}]`)}, open: "4"},
		{name: "the reply to an older connect", said: [][]byte{says(connect), nil, hears(reply("1", "/meta/connect"))}, open: "2"},
		{name: "compressed", terms: alone, said: [][]byte{deflated(connect), deflated(publish)}, open: "4 2"},
		{name: "a compressed reply", terms: alone, said: [][]byte{deflated(publish), nil, wsframe.TextFrame(true, []byte(reply("4", "/a")))}},
		{name: "replies that cannot be read", terms: context, said: [][]byte{says(connect), says(publish)}, not: true},
		{name: "replies that cannot be read, later", terms: context, said: [][]byte{says(connect), says(publish)}, after: 11 * time.Second, open: "2"},
		{name: "the client has left", said: [][]byte{says(connect), says(goodbye)}, not: true},
		{name: "the client has closed", said: [][]byte{says(connect), wsframe.MaskedClose(wsframe.Normal)}, not: true},
		{name: "half a message", said: [][]byte{says(connect), says(publish)[:9]}, open: "2"},
		{name: "no message", said: [][]byte{says("hello")}, not: true},
		{name: "no message, later", said: [][]byte{says("hello")}, after: 11 * time.Second},
		{name: "no frames", said: [][]byte{[]byte("GET / HTTP/1.1\r\n\r\n")}, after: time.Hour, not: true},
		{name: "a message over the limit", said: [][]byte{says(`[{"id":"9","channel":"/a","data":"` + strings.Repeat("x", 70_000) + `"}]`)}, not: true},
		{name: "16 without a reply", said: slices.Repeat([][]byte{says(publish)}, 16), open: "4" + strings.Repeat(" 4", 15)},
		{name: "17 without a reply", said: slices.Repeat([][]byte{says(publish)}, 17), not: true},
		{name: "no reply for long", said: [][]byte{says(publish)}, after: time.Minute, open: "4"},
		{name: "a reply may be in a long message", said: [][]byte{says(publish), nil, long}, not: true},
		{name: "a reply may be in a long compressed message", terms: alone, said: [][]byte{says(publish), nil, packed}, not: true},
		{name: "a reply may be in a long compressed message, later", terms: alone, said: [][]byte{says(publish), nil, packed}, after: 11 * time.Second},
		{name: "a reply after a long message", said: [][]byte{says(publish), nil, long, nil, hears(reply("4", "/a"))}},
		{name: "a reply may be in a long message, later", said: [][]byte{says(publish), nil, long}, after: 11 * time.Second},
		{name: "a long id", said: [][]byte{says(`[{"id":"` + strings.Repeat("9", 33) + `","channel":"/a"}]`)}, not: true},
	} {
		for _, step := range []int{1, 7, 1 << 20} {
			d, ok := wssession.New(tc.terms)
			if !ok {
				t.Fatal("not followed")
			}
			heard := false
			for _, frame := range tc.said {
				for rest := bytes.Clone(frame); len(rest) > 0; {
					part := rest[:min(step, len(rest))]
					rest = rest[len(part):]
					before := bytes.Clone(part)
					if heard {
						d.FromComet(part)
					} else {
						d.FromClient(part, start, false)
					}
					if !bytes.Equal(part, before) {
						t.Fatalf("%s: the bytes were changed", tc.name)
					}
				}
				heard = frame == nil
			}
			frame, ok := d.ReplyToPending(start.Add(tc.after), lost)
			if ok == tc.not {
				t.Errorf("%s, in steps of %d: goes on: %v", tc.name, step, ok)
			}
			if got := ids(t, frame); got != tc.open {
				t.Errorf("%s, in steps of %d: replies to %q, want %q", tc.name, step, got, tc.open)
			}
			if frame, ok := d.ReplyToPending(start.Add(tc.after), lost); ok && frame != nil {
				t.Errorf("%s: replied to twice", tc.name)
			}
		}
	}
}

// ids are those of the messages in frames of a server.
func ids(t *testing.T, frames []byte) string {
	t.Helper()
	return strings.Join(idList(t, frames), " ")
}

func idList(t *testing.T, frames []byte) (all []string) {
	t.Helper()
	d := wsframe.Decoder{Limit: 1 << 20, Server: true}
	for len(frames) > 0 {
		m, rest, err := d.Next(frames)
		if err != nil || m.Op == 0 {
			t.Fatalf("% x: %v", frames, err)
		}
		frames = rest
		messages, err := bayeux.Parse(m.Payload)
		if err != nil {
			t.Fatal(err)
		}
		for i := range messages {
			all = append(all, messages[i].ID)
		}
	}
	return all
}

// A client of Faye's is not told that its subscribe has failed: it would never subscribe again.
func TestLostSubscribeOfFaye(t *testing.T) {
	d, _ := wssession.New(wsframe.Negotiated{})
	d.FromClient(says(`[{"channel":"/meta/subscribe","clientId":"c","subscription":"/a","id":"b"}]`), start, false)
	d.FromClient(says(subscribe), start, false)
	frame, _ := d.ReplyToPending(start, lost)
	want := `[{"id":"b","channel":"/meta/subscribe","successful":true,"subscription":"/a"},` +
		`{"id":"3","channel":"/meta/subscribe","successful":false,"error":"402::session_unknown","subscription":"/a"}]`
	if !bytes.Equal(frame, hears(want)) {
		t.Errorf("%s", frame)
	}
}

// The first message of a compressing comet can be read, whatever context it keeps.
func TestSessionBegins(t *testing.T) {
	const answer = `[{"id":"1","channel":"/meta/handshake","successful":true,"clientId":"new"}]`
	for _, terms := range []wsframe.Negotiated{{}, {Deflate: true}, {Deflate: true, ServerContext: true}} {
		d, _ := wssession.New(terms)
		d.FromClient(says(`[{"id":"1","channel":"/meta/handshake"}]`), start, false)
		if began := d.FromComet(wsframe.TextFrame(terms.Deflate, []byte(answer))).NewSession; began != "new" {
			t.Errorf("%+v: began %q", terms, began)
		}
	}
	d, _ := wssession.New(wsframe.Negotiated{})
	d.FromClient(says(`[{"id":"1","channel":"/meta/handshake","clientId":"mine"}]`), start, false)
	if began := d.FromComet(hears(`[{"id":"1","channel":"/meta/handshake","successful":false,"clientId":"mine"}]`)).NewSession; began != "" {
		t.Errorf("a refused handshake began %q", began)
	}
	if _, ok := wssession.New(wsframe.Negotiated{Deflate: true, ClientContext: true}); ok {
		t.Error("a client that keeps its context was followed")
	}
}

// Without a comet, messages are answered up to the first one that needs a comet.
func TestAnswerWithoutComet(t *testing.T) {
	const handshake = `[{"id":"7","channel":"/meta/handshake"}]`
	answer := func(messages []bayeux.Message) []byte {
		if messages[0].Channel == bayeux.MetaHandshake {
			return nil
		}
		return fmt.Appendf(nil, `[{"id":%q}]`, messages[0].ID)
	}
	for _, frame := range [][]byte{says(handshake), deflated(handshake)} {
		d, _ := wssession.New(wsframe.Negotiated{Deflate: true})
		half := says(publish)
		d.FromClient(half[:20], start, false) // the comet was lost within it
		more := append(append(bytes.Clone(half[20:]), says(subscribe)...), frame...)
		a := d.AnswerWithoutComet(append(more, says(connect)...), answer)
		if got := ids(t, a.Frames); got != "4 3" || a.Ended != wssession.NotEnded || a.Read != len(more) {
			t.Errorf("answered %q, ended %v, read %d bytes and not %d", got, a.Ended, a.Read, len(more))
		}
		again, _ := wssession.New(wsframe.Negotiated{Deflate: true})
		if got := again.FromClient(a.ForComet, start, true).First; len(got) != 1 || got[0].ID != "7" {
			t.Errorf("the next comet gets %v", got)
		}
	}
	d, _ := wssession.New(wsframe.Negotiated{})
	ping := wsframe.AppendMasked(nil, wsframe.Fin|wsframe.OpPing, 1, []byte("x"))
	a := d.AnswerWithoutComet(append(ping, wsframe.MaskedClose(wsframe.GoingAway)...), answer)
	if want := append(wsframe.AppendFrame(nil, wsframe.Fin|wsframe.OpPong, []byte("x")), wsframe.CloseFrame(wsframe.GoingAway)...); !bytes.Equal(a.Frames, want) || a.Ended != wssession.ClientClosed {
		t.Errorf("% x, ended %v", a.Frames, a.Ended)
	}
	if ended := d.AnswerWithoutComet(says("hello"), answer).Ended; ended != wssession.Unreadable {
		t.Errorf("no message: ended %v", ended)
	}
}

// For any input in any pieces, the bytes are unchanged, and every reply belongs to a message of the client.
func FuzzDialogue(f *testing.F) {
	f.Add(says(connect), hears(reply("2", "/meta/connect")), uint8(3), false)
	f.Add(append(deflated(publish), says(connect)...), wsframe.TextFrame(true, []byte(reply("4", "/a"))), uint8(1), true)
	f.Add(says(goodbye), []byte{0x88, 0}, uint8(9), false)
	f.Fuzz(func(t *testing.T, client, comet []byte, step uint8, deflate bool) {
		d, _ := wssession.New(wsframe.Negotiated{Deflate: deflate, ServerContext: step%4 == 2})
		asked := map[string]bool{}
		was, heard := bytes.Clone(client), bytes.Clone(comet)
		for rest := client; len(rest) > 0; {
			rest = rest[d.FromClient(rest[:min(int(step)+1, len(rest))], start, false).Read:]
		}
		slow, _ := wssession.New(wsframe.Negotiated{Deflate: deflate})
		for i := range client {
			for _, m := range slow.FromClient(client[i:i+1], start, true).First {
				asked[m.ID] = true
			}
		}
		d.FromComet(comet)
		if !bytes.Equal(was, client) || !bytes.Equal(heard, comet) {
			t.Fatal("the bytes were changed")
		}
		frame, ok := d.ReplyToPending(start, lost)
		if !ok {
			return
		}
		for _, id := range idList(t, frame) {
			if !asked[id] && !strings.ContainsFunc(id, func(r rune) bool { return r > '~' }) {
				t.Fatalf("%q was replied to, and not asked: %v", id, asked)
			}
		}
		d.AnswerWithoutComet(client, func([]bayeux.Message) []byte { return []byte("[]") })
	})
}

func TestPeekReadsTheFirstMessage(t *testing.T) {
	t.Parallel()
	ping := wsframe.AppendMasked(nil, wsframe.Fin|wsframe.OpPing, 1, nil)
	begun := wsframe.AppendMasked(nil, wsframe.OpText, 1, []byte(connect[:9]))
	rest := wsframe.AppendMasked(nil, wsframe.Fin|wsframe.OpContinuation, 1, []byte(connect[9:]))
	want, _ := bayeux.Parse([]byte(connect))
	for name, c := range map[string]struct {
		sent []byte
		want []bayeux.Message
	}{
		"one of two":    {slices.Concat(says(connect), says(publish)), want},
		"compressed":    {deflated(connect), want},
		"around a ping": {slices.Concat(begun, ping, rest), want},
		"incomplete":    {sent: begun},
		"not Bayeux":    {sent: slices.Concat(says("hello"), says(connect))},
	} {
		if got := wssession.Peek(c.sent); !slices.Equal(got, c.want) || (got == nil) != (c.want == nil) {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

// The bytes go on to the comet, and the messages must outlast the buffers that they were read from.
func FuzzPeek(f *testing.F) {
	f.Add(says(connect))
	f.Add(says(connect)[:9])
	f.Add(slices.Concat(deflated(publish), says(connect)))
	f.Add(wsframe.MaskedClose(wsframe.Normal))
	f.Fuzz(func(t *testing.T, sent []byte) {
		p := bytes.Clone(sent)
		messages := wssession.Peek(p)
		if !bytes.Equal(p, sent) {
			t.Fatalf("the bytes have become %q, want %q", p, sent)
		}
		want := fmt.Sprint(messages)
		clear(p)
		wssession.Peek(deflated(subscribe))
		if got := fmt.Sprint(messages); got != want {
			t.Fatalf("the messages have become %s, want %s", got, want)
		}
		if got := fmt.Sprint(wssession.Peek(slices.Concat(sent, says(goodbye)))); messages != nil && got != want {
			t.Fatalf("with another message behind them, got %s, want %s", got, want)
		}
	})
}

func BenchmarkSaid(b *testing.B) {
	d, _ := wssession.New(wsframe.Negotiated{})
	frame, answer := says(`[{"id":"4","channel":"/chat/demo","clientId":"AwAG0K1ZWVmgM6ot2plHErDHLVRAwT","data":{"user":"me","text":"hello, how are you?"}}]`), hears(reply("4", "/chat/demo"))
	b.ReportAllocs()
	for b.Loop() {
		d.FromClient(frame, start, false)
		d.FromComet(answer)
	}
}

func BenchmarkHeard(b *testing.B) {
	d, _ := wssession.New(wsframe.Negotiated{})
	d.FromClient(says(connect), start, false)
	frame := hears(`[{"channel":"/chat/demo","data":{"user":"me","text":"hello, how are you? I am fine, and this message is of a usual length."}}]`)
	b.ReportAllocs()
	for b.Loop() {
		d.FromComet(frame)
	}
}

// What a Dialogue tells about its client, after each step of a session.
func TestStateFollowsTheSession(t *testing.T) {
	t.Parallel()
	const (
		handshake = `[{"id":"1","channel":"/meta/handshake"}]`
		withAck   = `[{"id":"6","channel":"/meta/connect","clientId":"c","ext":{"ack":1}}]`
	)
	type state struct{ idle, between, handshaking, awaitsConnect bool }
	d, _ := wssession.New(wsframe.Negotiated{})
	for _, step := range []struct {
		name          string
		client, comet []byte
		want          state
	}{
		{name: "nothing yet", want: state{idle: true, between: true}},
		{name: "half a handshake", client: says(handshake)[:9]},
		{name: "its rest", client: says(handshake)[9:], want: state{between: true, handshaking: true}},
		{name: "its reply", comet: hears(reply("1", "/meta/handshake")), want: state{idle: true, between: true}},
		{name: "a connect", client: says(connect), want: state{between: true}},
		{name: "a delivery", comet: hears(`[{"channel":"/a","data":1}]`), want: state{between: true}},
		{name: "the reply to the connect", comet: hears(reply("2", "/meta/connect")), want: state{idle: true, between: true, awaitsConnect: true}},
		{name: "a connect with ack", client: says(withAck), want: state{between: true}},
		{name: "a batch begins", comet: hears(`[{"channel":"/a","data":2}]`), want: state{between: true, awaitsConnect: true}},
		{name: "a disconnect", client: says(goodbye), want: state{between: true}},
	} {
		d.FromClient(step.client, start, false)
		d.FromComet(step.comet)
		if got := (state{d.Idle(), d.BetweenMessages(), d.Handshaking(), d.AwaitsConnect()}); got != step.want {
			t.Errorf("after %s: %+v, want %+v", step.name, got, step.want)
		}
	}
}

func TestConnectIsReportedOnce(t *testing.T) {
	t.Parallel()
	d, _ := wssession.New(wsframe.Negotiated{})
	d.FromClient(says(connect), start, false)
	for _, want := range [][2]string{{"c", "2"}, {}} {
		session, unseen := d.TakeConnectedSession()
		if got := [2]string{session, d.TakeConnect()}; got != want || unseen {
			t.Errorf("session and id are %q, want %q; unseen: %v", got, want, unseen)
		}
	}
}

func TestAgainForgetsAllButTheTerms(t *testing.T) {
	t.Parallel()
	d, _ := wssession.New(wsframe.Negotiated{Deflate: true})
	d.FromClient(says(connect), start, false)
	d.FromClient([]byte("GET / HTTP/1.1\r\n"), start, false)
	if d.Readable() {
		t.Fatal("what is no frame was read")
	}
	if !d.Reset().Readable() || !d.Idle() {
		t.Error("something is left of the WebSocket before")
	}
	if first := d.FromClient(deflated(publish), start, true).First; len(first) != 1 || first[0].Channel != "/a" {
		t.Errorf("a compressed message is read as %+v", first)
	}
}

// batch is an array of n times the message.
func batch(n int, message string) string {
	return "[" + strings.Repeat(message+",", n-1) + message + "]"
}

// A batch is read once, however many subscribes it has. Parsing it again for each would allocate each time.
func TestBatchOfSubscribesIsReadOnce(t *testing.T) {
	frame := says(batch(600, `{"id":"3","channel":"/meta/subscribe","clientId":"c","subscription":"/a"}`))
	if n := testing.AllocsPerRun(3, func() {
		d, _ := wssession.New(wsframe.Negotiated{})
		d.FromClient(frame, start, false)
	}); n > 200 {
		t.Errorf("%v allocations", n)
	}
}

// Each call does about one turn of work, and the calls together get through everything.
func TestWorkOfACallIsBounded(t *testing.T) {
	const messages, size = 100, 60_000
	text := fmt.Sprintf(`[{"id":"4","channel":"/a","data":%q}]`, strings.Repeat("x", size))
	sent := bytes.Repeat(deflated(text), messages)
	for name, call := range map[string]func(d *wssession.Dialogue, p []byte) (done wssession.Progress, messages int){
		"Said": func(d *wssession.Dialogue, p []byte) (wssession.Progress, int) {
			s := d.FromClient(p, start, false)
			return s.Progress, s.Completed
		},
		"Alone": func(d *wssession.Dialogue, p []byte) (done wssession.Progress, n int) {
			done = d.AnswerWithoutComet(p, func([]bayeux.Message) []byte { n++; return []byte("[]") }).Progress
			return done, n
		},
	} {
		d, _ := wssession.New(wsframe.Negotiated{Deflate: true})
		all := 0
		for rest := sent; len(rest) > 0; {
			done, n := call(&d, rest)
			if n*size > 2*eventloop.Turn || done.Work < n*size {
				t.Fatalf("%s: %d messages in one call, counted as %d", name, n, done.Work)
			}
			all, rest = all+n, rest[done.Read:]
		}
		if all != messages {
			t.Errorf("%s: %d messages of %d", name, all, messages)
		}
	}

	d, _ := wssession.New(wsframe.Negotiated{Deflate: true})
	d.FromClient(says(subscribe), start, false)
	if work := d.FromComet(bytes.Repeat(wsframe.TextFrame(true, []byte(text)), messages)).Work; work < size || work > 3*eventloop.Turn {
		t.Errorf("Heard: work of %d", work)
	}
}

func TestRepliesWithoutACometAreBounded(t *testing.T) {
	d, _ := wssession.New(wsframe.Negotiated{})
	long := func([]bayeux.Message) []byte { return make([]byte, 1000) }
	if a := d.AnswerWithoutComet(bytes.Repeat(says("[{}]"), 1000), long); len(a.Frames) > eventloop.Turn+1010 {
		t.Errorf("%d bytes of replies in one call", len(a.Frames))
	}
	if a := d.AnswerWithoutComet(says(batch(20_000, "{}")), long); a.Ended != wssession.Unreadable || a.Frames != nil {
		t.Errorf("a batch of 20,000: ended %v, %d bytes of replies", a.Ended, len(a.Frames))
	}
}
