package comet

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func withSignature(c *Config) { c.PublishExt = []string{"signature"} }

// deliveredExt has a subscriber of /room publish there, and returns the ext that it gets.
func (f *fixture) deliveredExt(id, ext string) string {
	f.tb.Helper()
	messages, err := bayeux.Parse([]byte(f.post(id, `[{"channel":"/room","clientId":"%","data":1,"ext":`+ext+`}]`)))
	if err != nil || len(messages) != 2 {
		f.tb.Fatalf("got %v and the error %v, want the message and the reply", messages, err)
	}
	return string(messages[0].Ext)
}

func TestSubscribersGetOnlyTheNamedFieldsOfAnExt(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, withSignature)
		id := f.unconnected("/room")
		for sent, want := range map[string]string{
			`{"csrf":"sesame"}`:                          ``,
			`{"csrf":"sesame","csrf":"other"}`:           ``,
			`"sesame"`:                                   ``,
			`{"binary":{},"auth":{"password":"sesame"}}`: `{"binary":{}}`,
			`{"Signature":1,"sign\u0061ture":2}`:         `{"signature":2}`,
			`{"signature":1,"halley.resume":{}}`:         `{"signature":1}`,
		} {
			if got := f.deliveredExt(id, sent); got != want {
				t.Errorf("%s became %s, want %s", sent, got, want)
			}
		}
	})
}

// Only the comet that takes a publish from a client knows which fields its program has added.
func TestExtIsFilteredBeforeItLeavesForAnotherComet(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f, cloud := startCloud(t, withSignature)
		peer, client := f.peer(cloud), f.unconnected("/room")
		mustHold(t, f.post(peer, `[{"channel":"/meta/subscribe","clientId":"%","subscription":"/room"}]`), `"successful":true`)
		f.deliveredExt(client, `{"csrf":"sesame","signature":1}`)
		mustHold(t, f.post(peer, connectBody), `"ext":{"signature":1}`)

		f.post(peer, `[{"channel":"/room","clientId":"%","data":2,"ext":{"trace":7}}]`)
		mustHold(t, f.post(client, connectBody), `"ext":{"trace":7}`)
	})
}

func TestProgramSeesTheWholeExtAndMayAddToIt(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		f.AddExtension(Extension{Incoming: func(m *Message) bool {
			if m.ExtField("csrf") != "" {
				m.Set("ext", `{"csrf":"\u0073esame","rank":3,"trace":7}`) // as if it had decoded and encoded the ext
			}
			return true
		}})
		kept := make(chan *Message, 2)
		f.channel("/room").AddListener(func(m *Message) bool {
			m.SetExt("rank", "3")
			kept <- m
			return true
		})
		id := f.unconnected("/room")
		mustBe(t, f.deliveredExt(id, `{"csrf":"sesame","rank":3}`), `{"trace":7,"rank":3}`)
		mustHold(t, string(receive(t, "the listener's message", kept).Ext), "csrf")

		local := f.NewLocalSession()
		if err := local.Handshake(""); err != nil {
			t.Fatal(err)
		}
		if err := local.Publish("/room", invitation{}); err != nil {
			t.Fatal(err)
		}
		mustHold(t, f.post(id, connectBody), `"invitation":1`)
	})
}

// invitation is a payload of the program, with an ext that is meant for the subscribers.
type invitation struct{}

func (invitation) Payload() (data, ext bayeux.RawJSON) { return "1", `{"invitation":1}` }

func TestLogNamesRemovedFieldsOnceAndWithoutValues(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		core, logs := observer.New(zap.InfoLevel)
		f := start(t, func(c *Config) { c.Log = zap.New(core) })
		id := f.unconnected("/room")
		for i := range 2 * maxRemovedNames {
			f.deliveredExt(id, fmt.Sprintf(`{"halley.user":"ann","csrf":"sesame","%d%s":"sesame"}`, i, strings.Repeat("x", 1000)))
		}
		lines := logs.FilterMessageSnippet("publish-ext")
		if named := lines.FilterField(zap.String("field", "csrf")).Len(); named != 1 || lines.Len() != maxRemovedNames {
			t.Errorf("%d of %d lines name the field, want 1 of %d", named, lines.Len(), maxRemovedNames)
		}
		for _, unwanted := range []string{"sesame", "halley.user", strings.Repeat("x", maxRemovedNameBytes)} {
			if strings.Contains(fmt.Sprint(lines.All()), unwanted) {
				t.Errorf("the log has %s", unwanted)
			}
		}
	})
}

func TestPublishExtTakesOnlyExactNames(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"*", "com.example.*", "", "halley.user"} {
		cfg := testConfig()
		cfg.PublishExt = []string{name}
		if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), "publish-ext") {
			t.Errorf("%q: got %v, want an error about publish-ext", name, err)
		}
	}
}

func FuzzWithoutPrivateExt(f *testing.F) {
	f.Add(`{"token":"x","signature":{"a":1},"binary":{}}`)
	f.Add(`{"\u0074oken":1e999,"token" : [] }`)
	s := newServer(f, withSignature)
	f.Fuzz(func(t *testing.T, ext string) {
		messages, err := bayeux.Parse([]byte(`[{"channel":"/a","data":1,"ext":` + ext + `}]`))
		if err != nil {
			return
		}
		var got struct{ Ext map[string]json.RawMessage }
		text := s.withoutPrivateExt(&messages[0], messages[0].Ext).AppendBroadcast(nil)
		if err := json.Unmarshal(text, &got); err != nil {
			t.Fatalf("%s became %s: %v", ext, text, err)
		}
		for name := range got.Ext {
			if name != binaryExt && name != "signature" {
				t.Errorf("%s became %s", ext, text)
			}
		}
	})
}
