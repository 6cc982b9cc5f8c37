package crowd

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
)

func TestAdvice(t *testing.T) {
	before := Advice{Reconnect: "handshake", Interval: time.Second, Timeout: 2 * time.Second, MaxInterval: 3 * time.Second}
	for keep, want := range map[bool]Advice{
		false: {Interval: 5 * time.Millisecond, Timeout: time.Minute},
		true:  {Reconnect: "handshake", Interval: 5 * time.Millisecond, Timeout: 2 * time.Second, MaxInterval: 3 * time.Second},
	} {
		a := before
		for _, text := range []bayeux.RawJSON{`{"interval":5}`, ``} {
			a.update(text, keep)
			if a != want {
				t.Errorf("keep %v, after %q: %+v", keep, text, a)
			}
		}
	}
}

func TestPublishedAs(t *testing.T) {
	rooms := []*Room{{}, {Index: 1}}
	rooms[1].Published.Store(346)
	if room, seq, ok := PublishedAs(&bayeux.Message{ID: "p1x345"}, rooms); !ok || room != rooms[1] || seq != 345 {
		t.Errorf("%v %d %v", room, seq, ok)
	}
	for _, id := range []string{"", "3", "p", "x", "px", "p1", "1x2", "p1x", "px2", "p1x2x3", "p1x346", "p0x0", "p2x0", "p-1x0", "p1x-1"} {
		if _, seq, ok := PublishedAs(&bayeux.Message{ID: id}, rooms); ok {
			t.Errorf("%q: %d", id, seq)
		}
	}
}

// recorder is a client that notes the ids of the replies to its publishes.
type recorder struct{ ids []string }

func (r *recorder) ReplyTimeout(time.Duration) time.Duration { return time.Second }
func (r *recorder) Received([]byte)                          {}
func (r *recorder) Replied(m *bayeux.Message)                { r.ids = append(r.ids, m.ID) }

// Replies to publishes count wherever they stand in a frame, and whatever it means for the session.
func TestHandle(t *testing.T) {
	const connect = `{"channel":"/meta/connect","successful":true}`
	for _, c := range []struct {
		link      Link
		replies   string
		connected bool
		err       string
	}{
		{&socketLink{}, connect, true, ""},
		{&socketLink{}, `{"channel":"/a","data":1}`, false, ""},
		{&pollLink{}, `{"channel":"/a","data":1}`, false, "the response contains no reply"},
		{&socketLink{}, connect + `,{"channel":"/meta/disconnect","successful":true}`, true, "the server has disconnected the session"},
		{&socketLink{}, `{"channel":"/meta/connect","successful":false,"error":"500::x"}`, false, `refused: "500::x"`},
		{&socketLink{}, `{"channel":"/meta/subscribe","successful":false,"error":"403::x"}`, false, ""},
		{&socketLink{}, `{"channel":"/meta/subscribe","successful":false,"error":"402::x","advice":{"reconnect":"handshake"}}`, false, `refused: "402::x"`},
	} {
		var client recorder
		s := Session{Link: c.link}
		s.Init(&client, Options{})
		text := []byte(`[{"channel":"/a","id":"a","successful":true},` + c.replies + `,{"channel":"/a","id":"b","successful":false}]`)
		connected, err := s.Handle(&text, nil)
		if err == nil {
			err = errors.New("")
		}
		if connected != c.connected || err.Error() != c.err || !slices.Equal(client.ids, []string{"a", "b"}) {
			t.Errorf("%s: %v, %q, %q", c.replies, connected, err, client.ids)
		}
	}
}

// A balancer takes a client that puts the id last for Faye's, which it treats differently from CometD's.
func TestRequestsBeginWithTheirID(t *testing.T) {
	link := &scriptedLink{duplex: true, frames: []string{
		`{"channel":"/meta/handshake","successful":true,"clientId":"c"}`,
		`{"channel":"/meta/subscribe","successful":true}`,
		`{"channel":"/meta/connect","successful":true}`,
	}}
	s := Session{Link: link}
	s.Init(&recorder{}, Options{})
	if err := errors.Join(s.Handshake(), s.Subscribe("/a"), s.Connect(), s.SendHeldConnect(t.Context(), 0)); err != nil {
		t.Fatal(err)
	}
	for _, request := range link.sent {
		if !strings.HasPrefix(request, `[{"id":"`) || !json.Valid([]byte(request)) {
			t.Errorf("got the request %s, want JSON that begins with the id", request)
		}
	}
}
