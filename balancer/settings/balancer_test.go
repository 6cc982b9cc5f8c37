package settings

import (
	"reflect"
	"slices"
	"testing"
)

// eachField calls visit with the path and the index of each field that holds a single value or a list.
func eachField(of reflect.Type, path string, index []int, visit func(path string, index []int)) {
	for i := range of.NumField() {
		field, at := of.Field(i), append(slices.Clone(index), i)
		if field.Type.Kind() == reflect.Struct {
			eachField(field.Type, path+field.Name+".", at, visit)
		} else {
			visit(path+field.Name, at)
		}
	}
}

func perturb(t *testing.T, v reflect.Value) {
	t.Helper()
	switch v.Kind() {
	case reflect.String:
		v.SetString(v.String() + "x")
	case reflect.Int, reflect.Int64:
		v.SetInt(v.Int() + 1)
	case reflect.Bool:
		v.SetBool(!v.Bool())
	case reflect.Slice:
		v.Set(reflect.Append(v, reflect.ValueOf("x")))
	default:
		t.Fatalf("the test cannot change a %v", v.Kind())
	}
}

// A field without a declaration could not be set, and a reload would change it without a word.
func TestEveryFieldIsOneSetting(t *testing.T) {
	t.Parallel()
	fieldOf := map[string]string{}
	eachField(reflect.TypeFor[Balancer](), "", nil, func(field string, index []int) {
		running, next := Default(), Default()
		perturb(t, reflect.ValueOf(&next).Elem().FieldByIndex(index))
		result, applied, needRestart := running.Reload(&next)
		changed := slices.Concat(applied, needRestart)
		if len(changed) != 1 {
			t.Errorf("a change of %s changes the settings %v, want exactly one", field, changed)
			return
		}
		name := changed[0]
		if other := fieldOf[name]; other != "" && name != "keys" {
			t.Errorf("%s is the setting of both %s and %s", name, other, field)
		}
		fieldOf[name] = field
		want := next
		if len(needRestart) > 0 {
			want = running
		}
		if !reflect.DeepEqual(result, want) {
			t.Errorf("after a reload of %s, the settings are\n%+v, want\n%+v", name, result, want)
		}
	})
	if got := fieldOf["comet-max-conns"]; got != "Limits.Comet.MaxConns" {
		t.Errorf("comet-max-conns is the field %q, want Limits.Comet.MaxConns", got)
	}
}

func TestPaths(t *testing.T) {
	t.Parallel()
	b := Balancer{Path: "/cometd/*, /faye,/*"}
	if got, want := b.Paths(), []string{"/cometd", "/faye", "/"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
