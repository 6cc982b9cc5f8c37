package bayeux

import (
	"bytes"
	"encoding/json"
	"errors"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

// Parse agrees with encoding/json on what is valid, and on where messages and their fields begin and end.
func FuzzParseLikeEncodingJSON(f *testing.F) {
	for _, seed := range []string{
		`[{"channel":"/a","data":{"a":[1,{"b":"]}\""}]},"id":7},{},{"data":"\\","ext":null}]`,
		" [ { \"d\\u0061ta\" :\t-1.5e3\r, \"channel\" : \"\\/a\\\\\\\"\" } ,\n{\"data\":true\n} ] ",
		`{"data":[],"":"","successful":true} `, `[{"data":1},2]`, `[{"data":01}]`, `[{"data":1,}]`, `[{"a":"\x"}]`,
		`[{"client\u0049d":"a\ud83d\ude00\ud83d","\u0069d":1,"x":{"clientId":"b"},"x":2},{"clientId":7}]`, `null`, `[null]`, ` [ ] `,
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
		if errors.Is(err, ErrSyntax) || errors.Is(err, ErrTooDeep) || errors.Is(err, ErrDuplicateField) || errors.Is(err, errTooMany) {
			return
		}
		want := []json.RawMessage{bytes.TrimSpace(body)}
		if want[0][0] == '[' {
			want = nil
			json.Unmarshal(body, &want)
		}
		if objects := !slices.ContainsFunc(want, func(raw json.RawMessage) bool { return raw[0] != '{' }); objects != (err == nil) {
			t.Fatalf("%q: all are objects is %v, and the error %v", body, objects, err)
		}
		if err == nil && !slices.EqualFunc(msgs, want, readsAs) {
			t.Fatalf("%q gives %+v", body, msgs)
		}
	})
}

// readsAs reports whether m and its broadcast are what encoding/json finds in raw.
func readsAs(m Message, raw json.RawMessage) bool {
	var members, passedOn map[string]json.RawMessage
	if json.Unmarshal(raw, &members) != nil || json.Unmarshal(m.AppendBroadcast(nil), &passedOn) != nil {
		return false
	}
	var channel, clientID string // stay empty for other types
	json.Unmarshal(members["channel"], &channel)
	json.Unmarshal(members["clientId"], &clientID)
	if m.Raw != RawJSON(raw) || m.Channel != channel || m.ClientID != clientID || m.Data != RawJSON(members["data"]) || m.Ext != RawJSON(members["ext"]) {
		return false
	}
	for _, f := range broadcastFields { // FuzzBroadcast looks at these
		known := func(name string, _ json.RawMessage) bool { return strings.EqualFold(name, f.name) }
		maps.DeleteFunc(members, known)
		maps.DeleteFunc(passedOn, known)
	}
	return reflect.DeepEqual(passedOn, members)
}
