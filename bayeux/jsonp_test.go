package bayeux

import (
	"bytes"
	"encoding/json"
	"reflect"
	"testing"
)

func TestJSONP(t *testing.T) {
	for name, want := range map[string]bool{
		"cb": true, "jQuery1.cb_2-x": true, "": false, "a(b": false, "a b": false, "<x>": false, "ä": false,
		string(bytes.Repeat([]byte("a"), MaxCallbackLen)): true, string(bytes.Repeat([]byte("a"), MaxCallbackLen+1)): false,
	} {
		if got := ValidCallback(name); got != want {
			t.Errorf("ValidCallback(%q) = %v", name, got)
		}
	}
	got := string(AppendJSONP(nil, "cb", []byte("[\"a\u2028b\u2029\"]")))
	if want := `/**/cb(["a\u2028b\u2029"]);`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func FuzzCallback(f *testing.F) {
	f.Add("cb", []byte(`[]`))
	f.Fuzz(func(t *testing.T, name string, answer []byte) {
		if !ValidCallback(name) {
			return
		}
		out := AppendJSONP(nil, name, answer)
		if !bytes.HasPrefix(out, []byte("/**/"+name+"(")) || !bytes.HasSuffix(out, []byte(");")) {
			t.Fatalf("%q", out)
		}
		if bytes.Contains(out, lineSeparator) || bytes.Contains(out, paragraphSeparator) {
			t.Fatalf("a line terminator of JavaScript is left in %q", out)
		}
		inner := bytes.TrimSuffix(bytes.TrimPrefix(out, []byte("/**/"+name+"(")), []byte(");"))
		var before, after any
		if json.Unmarshal(answer, &before) == nil && (json.Unmarshal(inner, &after) != nil || !reflect.DeepEqual(before, after)) {
			t.Fatalf("%q became %q", answer, inner)
		}
	})
}

func FuzzJSONPSetsNoPrototype(f *testing.F) {
	for in, want := range map[string]string{
		`{"__proto__" :"__proto__","a\"__proto__":1}`: `{"__proto___" :"__proto__","a\"__proto__":1}`,
		`["\\",{"\u005f_proto__":1}]`:                 `["\\",{"\u005f_proto___":1}]`,
	} {
		if got := string(AppendJSONP(nil, "f", []byte(in))); got != "/**/f("+want+");" {
			f.Errorf("%s gives %s", in, got)
		}
		f.Add([]byte(in))
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		out := appendWithoutPrototypes(nil, in)
		if json.Valid(in) && (!json.Valid(out) || RawJSON(out).Field(prototypeKey) != "") {
			t.Errorf("%s gives %s", in, out)
		}
	})
}
