package upstream

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
)

// How answer heads are parsed and rewritten. Event loops relay plain ones unchanged.
func TestReadAnswer(t *testing.T) {
	const ok = "HTTP/1.1 200 OK\r\n"
	huge := fmt.Sprint(math.MaxInt - 17)
	long := fmt.Sprintf("Content-Length: %d\r\n", MaxLoopAnswer)
	for _, c := range []struct {
		head   string
		want   string // status, length, and what else there is to say; or the error
		passed string // as it came if empty
	}{
		{ok + "Content-Length: 2\r\n", "200 2 plain", ""},
		{"HTTP/1.1 200\r\ncontent-length: 2\r\n", "200 2 plain", ""},
		{"HTTP/1.1 999 \r\ncontent-length: 0\r\n", "999 0 plain", ""},
		{ok + "Content-Length: 2\r\nConnection: Close\r\n", "200 2 plain closes", ok + "Content-Length: 2\r\n"},
		{ok + "Connection: close\r\nConnection: keep-alive\r\nContent-Length: 2\r\n", "200 2 plain closes", ok + "Content-Length: 2\r\n"},
		{ok + "Content-Length: 2\r\nKeep-Alive: timeout=5\r\nA: b\r\n", "200 2 plain", ok + "Content-Length: 2\r\nA: b\r\n"},
		{ok + "Connection: keep-alive\r\nUpgrade: h2c\r\nTE: x\r\nProxy-Connection: close\r\nContent-Length: 2\r\n", "200 2 plain", ok + "Content-Length: 2\r\n"},
		{ok + "Connection: a, Content-Length, b\r\nA: b\r\nB: c\r\nC: d\r\nContent-Length: 2\r\n", "200 2", ok + "C: d\r\nContent-Length: 2\r\n"},
		{ok + "Connection: Transfer-Encoding\r\nTransfer-Encoding: chunked\r\n", "200 -1", ok + "Transfer-Encoding: chunked\r\n"},
		{ok + "Trailer: A\r\nContent-Length: 2\r\n", "200 2", ""},
		{ok + long, fmt.Sprintf("200 %d", MaxLoopAnswer), ""},
		{ok + "Content-Length: " + huge + "\r\n", "200 " + huge, ""},
		{ok, "200 -2 closes", ""},
		{ok + "Content-Type: a\r\nContent-Type: b\r\nContent-Length: 2\r\n", "200 2", ""},
		{ok + "Content-Encoding: a\r\nContent-Length: 2\r\nContent-Encoding: b\r\n", "200 2", ok + "Content-Length: 2\r\nContent-Encoding: a, b\r\n"},

		{ok + "Transfer-Encoding: Chunked\r\n", "200 -1 plain", ""},
		{ok + "Transfer-Encoding: chunked\r\nContent-Length: 2\r\n", "200 -1 closes", ok + "Transfer-Encoding: chunked\r\n"},
		{ok + "Content-Length: 2\r\nTransfer-Encoding: chunked\r\n", "200 -1 closes", ok + "Transfer-Encoding: chunked\r\n"},
		{ok + "Transfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n", errFraming.Error(), ""},
		{ok + "Transfer-Encoding: gzip, chunked\r\n", errFraming.Error(), ""},
		{ok + "Transfer-Encoding: identity\r\nContent-Length: 2\r\n", errFraming.Error(), ""},
		{ok + "Content-Length: 2\r\nContent-Length: 2\r\n", errLength.Error(), ""},
		{ok + "Content-Length: 2, 2\r\n", errLength.Error(), ""},
		{ok + "Content-Length: +2\r\n", errLength.Error(), ""},
		{ok + "Content-Length: -2\r\n", errLength.Error(), ""},
		{ok + "Content-Length:\r\n", errLength.Error(), ""},
		{ok + "Content-Length: 02\r\n", "200 2", ""},
		{ok + "Content-Length: 2\u00a0\r\n", errLength.Error(), ""},
		{ok + "Content-Length: 9223372036854775808\r\n", errLength.Error(), ""},
		{ok + "Transfer-Encoding: chunked\r\nContent-Length: x\r\n", errLength.Error(), ""},

		{"HTTP/1.1 103 Go\r\nContent-Length: 2\r\n", "103 0", "HTTP/1.1 103 Go\r\n"},
		{"HTTP/1.1 204 No\r\nContent-Length: 2\r\nTransfer-Encoding: chunked\r\n", "204 0 closes", "HTTP/1.1 204 No\r\n"},
		{"HTTP/1.1 304 No\r\nContent-Length: 2\r\n", "304 0 plain", ""},
		{"HTTP/1.1 204 No\r\n", "204 0 plain", ""},
		{"HTTP/1.1 304 No\r\nContent-Length: 2\r\nTransfer-Encoding: chunked\r\n", "304 0 closes", "HTTP/1.1 304 No\r\nTransfer-Encoding: chunked\r\n"},

		{"HTTP/1.0 200 OK\r\nContent-Length: 2\r\n", "200 2 closes", ok + "Content-Length: 2\r\n"},
		{"HTTP/1.0 200 OK\r\nConnection: Keep-Alive\r\nContent-Length: 2\r\n", "200 2", ok + "Content-Length: 2\r\n"},
		{"HTTP/1.0 200 OK\r\nConnection: Keep-Alive\r\nTransfer-Encoding: chunked\r\n", "200 -2 closes", ok},

		{"\r\n\nHTTP/1.1   200  OK\nContent-Length : 2 \nA:\r\n", "200 2", "HTTP/1.1 200  OK\r\nContent-Length: 2\r\nA:\r\n"},
		{ok + "A: b\r\n  c \n\td\r\n \r\nContent-Length:\r\n 2\r\n", "200 2", ok + "A: b c d\r\nContent-Length: 2\r\n"},
		{ok + "A b: c\r\nContent-Length: 2\r\n", "200 2", ""},
		{ok + " A: b\r\nContent-Length: 2\r\n", errLine.Error(), ""},
		{ok + "A\r\nContent-Length: 2\r\n", errLine.Error(), ""},
		{ok + ": a\r\nContent-Length: 2\r\n", errLine.Error(), ""},
		{ok + "(A): b\r\nContent-Length: 2\r\n", errLine.Error(), ""},
		{ok + "A: \x00\r\nContent-Length: 2\r\n", errLine.Error(), ""},
		{ok + "A: b\rContent-Length: 3\r\nContent-Length: 2\r\n", errLine.Error(), ""},
		{"HTTP/1.1 200 O\x7fK\r\nContent-Length: 2\r\n", errLine.Error(), ""},
		{"HTTP/1.1 2000 OK\r\n", errNoHTTP.Error(), ""},
		{"HTTP/1.1 2x0 OK\r\n", errNoHTTP.Error(), ""},
		{"HTTP/1.1 099 OK\r\n", errNoHTTP.Error(), ""},
		{"HTTP/1.1 OK\r\n", errNoHTTP.Error(), ""},
		{"HTTP/1.1\r\n", errNoHTTP.Error(), ""},
		{"HTTP/11 200 OK\r\n", errNoHTTP.Error(), ""},
		{"ICY 200 OK\r\n", errNoHTTP.Error(), ""},
		{"http", errNoHTTP.Error(), ""},
	} {
		whole := c.head + "\r\n"
		a, err := ReadAnswer([]byte(whole + "[]"))
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(a.Status, " ", a.Body)
			if a.Plain {
				got += " plain"
			}
			if a.Close {
				got += " closes"
			}
		}
		if got != c.want {
			t.Errorf("%q: %s, want %s", c.head, got, c.want)
			continue
		}
		if err != nil {
			continue
		}
		for n := range len(whole) {
			if _, err := ReadAnswer([]byte(whole[:n])); !errors.Is(err, ErrPartial) {
				t.Errorf("%q: %v", whole[:n], err)
			}
		}
		want := whole
		if c.passed != "" {
			want = c.passed + "\r\n"
		}
		if (a.Plain && a.HasHopByHop != (c.passed != "")) || a.Head != len(whole) {
			t.Errorf("%q: headers end here %v, %d bytes", c.head, a.HasHopByHop, a.Head)
		}
		if got := string(a.Edit([]byte(whole+"[]"), Edits{}, new([]byte))); got != want+"[]" {
			t.Errorf("%q is passed on as %q", c.head, got)
		}
	}
}

// A server may answer a half-closed poll in any form.
func TestIsEmptyPollEnd(t *testing.T) {
	for answer, want := range map[string]bool{
		"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n":                                true,
		"HTTP/1.1 408 Request Timeout\r\nContent-Length: 2\r\n\r\n[]":                 true,
		"HTTP/1.1 204 No Content\r\n\r\n":                                             true,
		"what is this?":                                                               true,
		"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n[]":                              false,
		"HTTP/1.1 200 OK\r\nContent-Le":                                               false,
		"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n":                       false,
		"HTTP/1.0 200 OK\r\n\r\n[]":                                                   false,
		"HTTP/1.1 102 Processing\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n": false,
	} {
		if got := isEmptyPollEnd(ReadAnswer([]byte(answer))); got != want {
			t.Errorf("%q: %v", answer, got)
		}
	}
}

func BenchmarkReadAnswer(b *testing.B) {
	answer := []byte("HTTP/1.1 200 \r\nContent-Type: application/json;charset=UTF-8\r\nContent-Length: 2\r\nDate: Mon, 01 Jan 2024 00:00:00 GMT\r\n" +
		"Cache-Control: no-store\r\nKeep-Alive: timeout=20\r\nConnection: keep-alive\r\n\r\n[]")
	b.ReportAllocs()
	for b.Loop() {
		if _, err := ReadAnswer(answer); err != nil {
			b.Fatal(err)
		}
	}
}

func TestAnswersThatNoLoopRelays(t *testing.T) {
	t.Parallel()
	const chunkedHead = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"
	for what, answer := range map[string]string{
		"long head":   "HTTP/1.1 204 No\r\nX: " + strings.Repeat("x", MaxHead) + "\r\n\r\n",
		"long body":   fmt.Sprintf("%s%x\r\n%s\r\n0\r\n\r\n", chunkedHead, MaxLoopAnswer, strings.Repeat("x", MaxLoopAnswer)),
		"many digits": chunkedHead + "00000000000000002\r\nok\r\n0\r\n\r\n",
		"no line end": chunkedHead + "2\r\nok0\r\n\r\n",
		"extension":   chunkedHead + "2;a\r\nok\r\n0\r\n\r\n",
		"blank":       chunkedHead + "2\r\nok\r\n0 \r\n\r\n",
		"trailer":     chunkedHead + "2\r\nok\r\n0\r\nSet-Cookie: a=b\r\n\r\n",
		"bare LF":     chunkedHead + "2\r\nok\r\n0\r\n\n",
	} {
		if a, _ := ReadAnswer([]byte(answer)); a.Plain {
			if _, _, isWhole := a.Whole([]byte(answer), new([]byte)); isWhole {
				t.Errorf("%s: it counts as whole and plain", what)
			}
		}
	}
}
