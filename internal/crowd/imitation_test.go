package crowd

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"
)

// scriptedLink returns prepared frames, and records what is sent.
type scriptedLink struct {
	Link
	duplex bool
	frames []string
	sent   []string
}

func (l *scriptedLink) Duplex() bool          { return l.duplex }
func (l *scriptedLink) SetDeadline(time.Time) {}

func (l *scriptedLink) Send(request []byte) error {
	l.sent = append(l.sent, string(request))
	return nil
}

func (l *scriptedLink) Receive() (*[]byte, error) {
	if len(l.frames) == 0 {
		return nil, io.EOF
	}
	text := []byte("[" + l.frames[0] + "]")
	l.frames = l.frames[1:]
	return &text, nil
}

func TestImitationsAcknowledgeWhatHasArrived(t *testing.T) {
	const (
		delivery  = `{"channel":"/a","data":"x"},`
		connected = `{"channel":"/meta/connect","successful":true,"ext":{"ack":7}}`
		pushed    = `{"halley.session":{"push":true}}`
	)
	for _, c := range []struct {
		imitation Imitation
		duplex    bool
		granted   string
		want      string
	}{
		{ConnectByCount, true, pushed, `"websocket","advice":{"timeout":10000},"ext":{"halley.received":3}}]`},
		{ConnectByCount, false, pushed, `"long-polling","advice":{"timeout":10000},"ext":{"halley.received":3,"ack":true}}]`},
		{ConnectByBatch, true, `{"ack":true}`, `"websocket","advice":{"timeout":10000},"ext":{"ack":7}}]`},
	} {
		link := &scriptedLink{duplex: c.duplex, frames: []string{
			`{"channel":"/meta/handshake","successful":true,"clientId":"c","ext":` + c.granted + `}`,
			delivery + connected,
			delivery + delivery + connected,
		}}
		s := Session{Link: link}
		s.Init(&recorder{}, Options{Imitation: c.imitation})
		if err := errors.Join(s.Handshake(), s.Connect(), s.SendHeldConnect(t.Context(), 0)); err != nil {
			t.Fatal(err)
		}
		if err := s.Listen(t.Context()); !errors.Is(err, io.EOF) {
			t.Fatal(err)
		}
		want := `[{"id":"4","channel":"/meta/connect","clientId":"c","connectionType":` + c.want
		if link.sent[len(link.sent)-1] != want {
			t.Errorf("sent\n%s\nwant at the end\n%s", strings.Join(link.sent, "\n"), want)
		}
	}
}

func TestImitationsNeedTheirAcknowledgements(t *testing.T) {
	for imitation, granted := range map[Imitation]string{ConnectByCount: `{"ack":true}`, ConnectByBatch: `{}`} {
		reply := `{"channel":"/meta/handshake","successful":true,"clientId":"c","ext":` + granted + `}`
		s := Session{Link: &scriptedLink{frames: []string{reply}}}
		s.Init(&recorder{}, Options{Imitation: imitation})
		if err := s.Handshake(); !errors.Is(err, errNotGranted) {
			t.Errorf("with %s: %v", granted, err)
		}
	}
}
