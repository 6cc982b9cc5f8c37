package upstream

import (
	"bytes"
	"fmt"
	"net/http"
	"strings"
	"testing"
)

var allEdits = Edits{
	IDName: "X-Id", ID: []byte("1"), DropsCookie: func(name []byte) bool { return string(name) == "sid" },
	Cookies: []string{"ours=1"}, HSTS: "max-age=1", Close: true,
}

const (
	idAndCookie = "X-Id: 1\r\nSet-Cookie: ours=1\r\n"
	allAdded    = idAndCookie + "Strict-Transport-Security: max-age=1\r\nConnection: close\r\n\r\n"
	noContent   = "HTTP/1.1 204 No\r\n"
)

// editedAnswers has what allEdits makes of each answer.
var editedAnswers = map[string]string{
	"HTTP/1.1 200 OK\r\ncontent-length:9\r\n\r\nX-Id: 2\r\n":                   "HTTP/1.1 200 OK\r\ncontent-length:9\r\n" + allAdded + "X-Id: 2\r\n",
	noContent + "x-id: 2\r\nKeep-Alive: a\r\nX-ID: 3\r\n\r\n":                  noContent + allAdded,
	noContent + "set-cookie:  sid =2\r\nSet-Cookie: sid2=sid\r\n\r\n":          noContent + "Set-Cookie: sid2=sid\r\n" + allAdded,
	noContent + "strict-transport-security: a\r\n\r\n":                         noContent + "strict-transport-security: a\r\n" + idAndCookie + "Connection: close\r\n\r\n",
	"HTTP/1.0 204 No\nSet-Cookie :\n sid=2\nX-Id: 2\n 3\nA: b\n c\n\n":         noContent + "A: b c\r\n" + allAdded,
	"HTTP/1.1 101 Go\nUpgrade: websocket\nSet-Cookie: sid=2\nX-Id: 2\nA:b\n\n": "HTTP/1.1 101 Go\r\nUpgrade: websocket\r\nA: b\r\n" + allAdded,
}

func TestEditsOfPlainAndUnusualHeads(t *testing.T) {
	t.Parallel()
	for answer, want := range editedAnswers {
		a, err := ReadAnswer([]byte(answer))
		if err != nil {
			t.Fatalf("%q: %v", answer, err)
		}
		if got := string(a.Edit([]byte(answer), allEdits, new([]byte))); got != want {
			t.Errorf("%q: got %q, want %q", answer, got, want)
		}
	}
}

// A plain answer without hop-by-hop headers takes a shortcut, which must overlook no edit.
func TestEachEditAlone(t *testing.T) {
	t.Parallel()
	const kept = noContent + "A: sid=1\r\n"
	const cookie = "Set-Cookie: sid=2\r\n"
	data := []byte(kept + cookie + "\r\n")
	a, err := ReadAnswer(data)
	if err != nil {
		t.Fatal(err)
	}
	var room []byte
	for rest, edits := range map[string]Edits{
		"":                     {DropsCookie: allEdits.DropsCookie},
		cookie + "X-Id: 1\r\n": {IDName: "X-Id", ID: []byte("1")},
		cookie + "Set-Cookie: a=1\r\nSet-Cookie: b=2\r\n": {Cookies: []string{"a=1", "b=2"}},
		cookie + "Strict-Transport-Security: a\r\n":       {HSTS: "a"},
		cookie + "Connection: close\r\n":                  {Close: true},
	} {
		if got, want := string(a.Edit(data, edits, &room)), kept+rest+"\r\n"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestEditCopiesOnlyWhatChangesAndReusesItsRoom(t *testing.T) {
	t.Parallel()
	for _, length := range []int{0, MaxLoopAnswer} {
		head := fmt.Appendf(nil, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n", length)
		a, err := ReadAnswer(head)
		if err != nil {
			t.Fatal(err)
		}
		var room []byte
		if got := a.Edit(head, Edits{}, &room); &got[0] != &head[0] {
			t.Errorf("%q is copied, although nothing changes", head)
		}
		if first, second := a.Edit(head, allEdits, &room), a.Edit(head, allEdits, &room); &first[0] != &second[0] {
			t.Errorf("%q gets new room for each edit", head)
		}
	}
}

// A line that was left over would continue the header before it, and the client would refuse the WebSocket.
func TestHeadersOfA101AreUnfoldedOrRemovedWithAllTheirLines(t *testing.T) {
	t.Parallel()
	const begin = "HTTP/1.1 101 Go\r\nConnection: Upgrade, A\r\nUpgrade: websocket\r\nSec-WebSocket-Accept: a\r\n"
	const folded, unfolded = "A : b\r\n c\r\n", "A: b c\r\n"
	for _, removed := range []string{
		"X-Id:\r\n 2\r\n", "X-Id: 2\n\t3\n 4\n", "X-Id : 2\r\n",
		"Set-Cookie: sid=2;\r\n Path=/\r\n", "Set-Cookie:\r\n sid=2\r\n", "Set-Cookie : sid=2\r\n",
	} {
		answer := []byte(begin + removed + folded + removed + "\r\n")
		a, err := ReadAnswer(answer)
		if err != nil {
			t.Fatalf("%q: %v", answer, err)
		}
		if got, want := string(a.Edit(answer, allEdits, new([]byte))), begin+unfolded+allAdded; got != want {
			t.Errorf("%q: got %q, want %q", answer, got, want)
		}
	}
}

// Whatever a server sends, the edits take effect and leave the status, the framing and the body alone.
func FuzzEdit(f *testing.F) {
	for answer := range editedAnswers {
		f.Add([]byte(answer))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		a, err := ReadAnswer(data)
		if err != nil || a.Status < http.StatusOK {
			return
		}
		out := a.Edit(data, allEdits, new([]byte))
		got, err := ReadAnswer(out)
		if err != nil || got.Status != a.Status || got.Body != a.Body || !bytes.Equal(out[got.Head:], data[a.Head:]) {
			t.Fatalf("%q is passed on as %q: %v", data, out, err)
		}
		head := out[:got.Head]
		keepsCookie := strings.Contains(string(head), "\nSet-Cookie: sid=")
		connection := Header(head, "Connection")
		if a.Status == http.StatusUpgradeRequired {
			connection = strings.ReplaceAll(connection, "Upgrade, ", "")
		}
		if keepsCookie || Header(head, "X-Id") != "1" || connection != "close" {
			t.Errorf("%q is passed on as %q", data, out)
		}
	})
}
