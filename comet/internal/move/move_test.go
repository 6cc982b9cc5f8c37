package move

import "testing"

func TestAssembly(t *testing.T) {
	t.Parallel()
	part := func(text string, size int) *Message { return &Message{Part: []byte(text), Size: size} }
	var a Assembly
	if !a.Add(part("ab", 3)) || a.Whole() != nil {
		t.Fatalf("after the first part, the whole is %q", a.Whole())
	}
	for name, bad := range map[string]*Message{
		"another size": part("c", 4), "too long": part("cd", 3), "empty": part("", 3), "negative size": part("c", -1),
	} {
		if a.Add(bad) {
			t.Errorf("a part was accepted: %s", name)
		}
	}
	if !a.Add(part("c", 3)) || string(a.Whole()) != "abc" {
		t.Errorf("the whole is %q", a.Whole())
	}
	if new(Assembly).Add(part("a", MaxSize+1)) {
		t.Error("a whole above the limit was begun")
	}
}
