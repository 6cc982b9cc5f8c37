package reply

import (
	"encoding/json"
	"testing"

	"github.com/halleycomet/halley/bayeux"
)

func TestToAllIsJSON(t *testing.T) {
	messages, err := bayeux.Parse([]byte(`[{"id":"a\"b","channel":"/x\u2028","subscription":{"odd":[1]}},{"channel":7},{}]`))
	if err != nil {
		t.Fatal(err)
	}
	for name, replyTo := range map[string]Func{
		"refused": Refusal(bayeux.ErrorNoComet), "lost": SessionLost, "on": Reconnect,
	} {
		out := ToAll(messages, replyTo)
		var replies []reply402
		if err := json.Unmarshal(out, &replies); err != nil || len(replies) != 3 {
			t.Errorf("%s: %v in %s", name, err, out)
		}
	}
}

type reply402 struct{ Successful bool }

// When a poll is released, the outcome of the other messages in its batch is unknown.
func TestReconnect(t *testing.T) {
	if r := Reconnect(&bayeux.Message{Channel: "/chat"}); r.Successful || r.Error != bayeux.ErrorCometLost {
		t.Errorf("a publish: %+v", r)
	}
	if r := Reconnect(&bayeux.Message{Channel: bayeux.MetaConnect}); !r.Successful || r.Advice != nil {
		t.Errorf("the poll: %+v", r)
	}
}

// Faye's client would forget a channel whose subscribe is refused; CometD's clients are told the truth.
func TestLostSessionOfFaye(t *testing.T) {
	for text, successful := range map[string]bool{
		`{"channel":"/meta/subscribe","clientId":"c","subscription":"/a","id":"b"}`: true,
		`{"id":"2","channel":"/meta/subscribe","subscription":"/a","clientId":"c"}`: false,
		`{"channel":"/a","clientId":"c","data":1,"id":"b"}`:                         false,
	} {
		messages, err := bayeux.Parse([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		if r := SessionLost(&messages[0]); r.Successful != successful {
			t.Errorf("%s: successful %v", text, r.Successful)
		}
	}
}

var lateMessages = []struct{ name, said, heard string }{
	{"a publish", `[{"id":"7","channel":"/a","data":{"x":1},"clientId":"c"}]`, `[{"id":"7","channel":"/a","successful":false,"error":"503::no_comet"}]`},
	{"one object", `{"id":"7","channel":"/a","data":1,"clientId":"c"}`, `[{"id":"7","channel":"/a","successful":false,"error":"503::no_comet"}]`},
	{"without an id", `{"channel":"/a","data":1}`, `[{"channel":"/a","successful":false,"error":"503::no_comet"}]`},
	{"a batch", `[{"id":"1","channel":"/meta/connect"},{"id":"2","channel":"/meta/subscribe","subscription":["/a","/b"]},{"id":"3","channel":"/meta/unsubscribe","subscription":"/a"}]`,
		`[{"id":"2","channel":"/meta/subscribe","successful":false,"error":"503::no_comet","subscription":["/a","/b"]},` +
			`{"id":"3","channel":"/meta/unsubscribe","successful":false,"error":"503::no_comet","subscription":"/a"}]`},
	{"a goodbye", `[{"id":"9","channel":"/meta/disconnect","clientId":"c"}]`, `[{"id":"9","channel":"/meta/disconnect","successful":false,"error":"503::no_comet"}]`},
	// The end of the WebSocket is answer enough.
	{"a connect", `[{"id":"8","channel":"/meta/connect","clientId":"c","connectionType":"websocket"}]`, ""},
	{"a handshake", `[{"id":"1","version":"1.0","channel":"/meta/handshake","supportedConnectionTypes":["websocket"]}]`, ""},
	{"nothing", `[]`, ""},
	{"no messages", `hello`, ""},
	// Faye's client sends them again, as long as nobody refuses them.
	{"a publish of Faye's", `[{"channel":"/a","data":{"id":1},"clientId":"c","id":"a"}]`, ""},
	{"a subscribe of Faye's", `[{"channel":"/meta/subscribe","clientId":"c","subscription":"/a","id":"b","ext":{"token":"t"}}]`, ""},
}

func TestRefuseLate(t *testing.T) {
	for _, tc := range lateMessages {
		if got := string(RefuseLate([]byte(tc.said), nil)); got != tc.heard {
			t.Errorf("%s: %s\nwant %s", tc.name, got, tc.heard)
		}
	}
}

// For any input, the replies are only refusals of some of its messages, in order.
func FuzzRefuseLate(f *testing.F) {
	for _, tc := range lateMessages {
		f.Add([]byte(tc.said))
	}
	f.Fuzz(func(t *testing.T, said []byte) {
		answer := RefuseLate(said, nil)
		if answer == nil {
			return
		}
		messages, err := bayeux.Parse(said)
		replies, wrong := bayeux.Parse(answer)
		if err != nil || wrong != nil || len(replies) == 0 || len(replies) > len(messages) {
			t.Fatalf("%q: %q: %v, %v", said, answer, err, wrong)
		}
		for _, r := range replies {
			for len(messages) > 0 && (messages[0].ID != r.ID || messages[0].Channel != r.Channel) {
				messages = messages[1:]
			}
			if len(messages) == 0 || !r.HasSuccessful || r.Successful || r.Error != string(bayeux.ErrorNoComet) || r.Advice != "" {
				t.Fatalf("%q: %q", said, answer)
			}
			messages = messages[1:]
		}
	})
}
