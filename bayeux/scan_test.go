package bayeux

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"testing"
	"unicode/utf8"
)

// Parse agrees with encoding/json on what is valid, and on where messages and their fields begin and end.
func FuzzParseLikeEncodingJSON(f *testing.F) {
	for _, seed := range []string{
		`[{"channel":"/a","data":{"a":[1,{"b":"]}\""}]},"id":7},{},{"data":"\\","ext":null}]`,
		" [ { \"d\\u0061ta\" :\t-1.5e3\r, \"channel\" : \"\\/a\\\\\\\"\" } ,\n{\"data\":true\n} ] ",
		`{"data":[],"":"","successful":true} `, `[{"data":1},2]`, `[{"data":01}]`, `[{"data":1,}]`, `[{"a":"\x"}]`,
		`[{}]]`, `[{},]`, `,[]`, `{"`, `{"a":"\`, "{\"a\":\"\x01\"}", "[]\x00", `{"a":-}`, `{"a":1.}`, `{"a":nul}`, ``,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		(&Message{Raw: RawJSON(body)}).AppendBroadcast(nil) // a program may have set Raw to anything
		msgs, err := Parse(body)
		if valid := utf8.Valid(body) && json.Valid(body); !errors.Is(err, ErrTooDeep) && valid == errors.Is(err, ErrSyntax) {
			t.Fatalf("%q: valid is %v, and the error %v", body, valid, err)
		}
		if err != nil {
			return
		}
		var want []json.RawMessage
		if json.Unmarshal(body, &want) != nil {
			want = []json.RawMessage{bytes.TrimSpace(body)}
		}
		if !slices.EqualFunc(msgs, want, func(m Message, raw json.RawMessage) bool {
			var members map[string]json.RawMessage
			return json.Unmarshal(raw, &members) == nil && m.Raw == RawJSON(raw) &&
				m.Data == RawJSON(members["data"]) && m.Ext == RawJSON(members["ext"]) && m.Channel == RawJSON(members["channel"]).Text()
		}) {
			t.Fatalf("%q gives %+v", body, msgs)
		}
	})
}
