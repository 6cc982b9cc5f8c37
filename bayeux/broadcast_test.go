package bayeux

import (
	"encoding/json"
	"testing"
)

// A client built on encoding/json sees the same fields as the comet that checked the message.
func FuzzBroadcast(f *testing.F) {
	for _, more := range []string{
		`"Channel":"/orders"`, `"D\u0041TA":2`, `"Advice":{}`, `"ſuccessful":false`, `"clientID":"a"`, `"EXT":{}`,
		`"ext":1`, `"subscription":[]`, `"timestamp":1`, `"version":{}`, `"supportedConnectionTypes":1`, `"__proto__":{}`,
	} {
		m := Message{Raw: RawJSON(`{"channel":"/c\u002f","data":1,` + more + `}`)}
		if got := string(m.AppendBroadcast(nil)); got != `{"channel":"/c","data":1}` {
			f.Errorf("with %s: %s", more, got)
		}
		f.Add([]byte(m.Raw))
	}
	for ext, want := range map[string]string{
		`null`: `null`, `{ "a": 1 }`: `{ "a": 1 }`, `{"halley.user":"ann"}`: `{}`,
		`{ "halley\u002euser" : 1, "a":{"halley.user":2}, "Halley.Uſer":3, "halley.user":4, "b":5}`: `{"a":{"halley.user":2},"b":5}`,
	} {
		m := Message{Raw: RawJSON(`{"channel":"/c","data":1,"ext":` + ext + `}`)}
		if got := string(m.AppendBroadcast(nil)); got != `{"channel":"/c","data":1,"ext":`+want+`}` {
			f.Errorf("with the ext %s: %s", ext, got)
		}
		f.Add([]byte(m.Raw))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		all, err := Parse(body)
		if err != nil || len(all) == 0 || !ValidChannel(all[0].Channel) {
			return
		}
		var got struct {
			Channel, Subscription, Timestamp, Version     string
			Data, ID, ClientID, Advice, Successful, Error json.RawMessage
			Ext                                           map[string]json.RawMessage
		}
		err = json.Unmarshal(all[0].AppendBroadcast(nil), &got)
		if err != nil || got.Channel != CleanChannel(all[0].Channel) || RawJSON(got.Data) != all[0].Data ||
			len(got.ID)+len(got.ClientID)+len(got.Advice)+len(got.Successful)+len(got.Error)+len(got.Ext[ExtUser]) > 0 {
			t.Errorf("%s is read as %s: %v", body, got, err)
		}
	})
}
