package scanner

import (
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/web/sticky"
)

func TestFactsOf(t *testing.T) {
	const a, b, foreign = "aaaaaaaa0000000000000000000000", "bbbbbbbb0000000000000000000000", "1foreign2session3id4of5java"
	for _, c := range []struct {
		name, body string
		want       Facts
	}{
		{"nothing", `[]`, Facts{}},
		{"connect", `[{"channel":"/meta/connect","clientId":"` + a + `"}]`, Facts{ClientID: a, Connect: true}},
		{"single object", `{"channel":"/x","clientId":"` + a + `","data":1}`, Facts{ClientID: a}},
		{"foreign", `[{"channel":"/meta/connect","clientId":"` + foreign + `"}]`, Facts{ClientID: foreign, Connect: true}},
		{"the first with a tag", `[{"channel":"/x"},{"channel":"/x","clientId":"` + a + `"},{"channel":"/x","clientId":"` + b + `"}]`, Facts{ClientID: a}},
		{"a tag before none", `[{"channel":"/x","clientId":"` + foreign + `"},{"channel":"/x","clientId":"` + b + `"}]`, Facts{ClientID: b}},
		{"foreign, the first", `[{"channel":"/x","clientId":"` + foreign + `"},{"channel":"/x","clientId":"other"}]`, Facts{ClientID: foreign}},
		{"clientId in the data only", `[{"channel":"/x","data":{"clientId":"` + a + `"}}]`, Facts{}},
		{"handshake", `[{"channel":"/meta/handshake","supportedConnectionTypes":["websocket","long-polling"]}]`, Facts{Handshake: true}},
		{"handshake with an old clientId", `[{"channel":"/meta/handshake","clientId":"` + a + `"}]`, Facts{Handshake: true}},
		{"handshake of Faye in Node", `[{"channel":"/meta/handshake","supportedConnectionTypes":["in-process","websocket","long-polling"]}]`, Facts{Handshake: true, Faye: true}},
		{"handshake of Faye", `[{"channel":"/meta/handshake","supportedConnectionTypes":["websocket","eventsource"]}]`, Facts{Handshake: true, Faye: true}},
		{"eventsource elsewhere", `[{"channel":"/meta/connect","clientId":"` + a + `","supportedConnectionTypes":["eventsource"]}]`, Facts{ClientID: a, Connect: true}},
		{"connection types of no use", `[{"channel":"/meta/handshake","supportedConnectionTypes":{"eventsource":1}}]`, Facts{Handshake: true}},
	} {
		messages, err := bayeux.Parse([]byte(c.body))
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		if got := FactsOf(messages); got != c.want {
			t.Errorf("%s: %+v, want %+v", c.name, got, c.want)
		}
	}
}

// What is read never comes from anywhere but the messages' own fields.
func FuzzFactsOf(f *testing.F) {
	f.Add([]byte(`[{"channel":"/meta/connect","clientId":"aaaaaaaa0000000000000000000000"}]`))
	f.Add([]byte(`[{"channel":"/meta/handshake","supportedConnectionTypes":["eventsource"]},{"clientId":"x"}]`))
	f.Fuzz(func(t *testing.T, body []byte) {
		messages, err := bayeux.Parse(body)
		if err != nil {
			return
		}
		r := FactsOf(messages)
		if r.Faye && !r.Handshake {
			t.Error("eventsource without a handshake")
		}
		found := r.ClientID == ""
		for _, m := range messages {
			if m.ClientID == r.ClientID {
				found = true
			}
			if _, ok := sticky.ClientIDTag(m.ClientID); ok && m.Channel != bayeux.MetaHandshake {
				if _, ok := sticky.ClientIDTag(r.ClientID); !ok {
					t.Errorf("%q passed over for %q", m.ClientID, r.ClientID)
				}
			}
		}
		checkFacts(t, body, r)
		if !found || (r.Handshake && !strings.Contains(string(body), "hand") && !strings.Contains(string(body), `\u`)) {
			t.Errorf("%+v of %q", r, body)
		}
	})
}

// checkFacts compares what was read with what Go's own parser finds. A batch in which a
// field stands twice is left out: parsers do not agree on which counts.
func checkFacts(t *testing.T, body []byte, r Facts) {
	var batch []map[string]json.RawMessage
	if !utf8.Valid(body) || json.Unmarshal(body, &batch) != nil {
		return
	}
	want := Facts{Faye: r.Faye}
	tagged := false
	for _, m := range batch {
		var channel, id string
		for key, at := range map[string]*string{"channel": &channel, "clientId": &id} {
			if strings.Count(string(body), `"`+key) > len(batch) || strings.Contains(string(body), "\\u") {
				return
			}
			_ = json.Unmarshal(m[key], at) // values other than strings count as empty
		}
		if channel == bayeux.MetaHandshake {
			want.Handshake = true
			continue
		}
		want.Connect = want.Connect || channel == bayeux.MetaConnect
		_, isTagged := sticky.ClientIDTag(id)
		if !tagged && (isTagged || want.ClientID == "") {
			want.ClientID = id
		}
		tagged = tagged || isTagged
	}
	if r != want {
		t.Errorf("%+v, want %+v, of %q", r, want, body)
	}
}
