package move

import "testing"

func TestAssembly(t *testing.T) {
	t.Parallel()
	part := func(text string, size int) *message { return &message{Part: []byte(text), Size: size} }
	var a assembly
	if !a.add(part("ab", 3)) || a.whole() != nil {
		t.Fatalf("after the first part, the whole is %q", a.whole())
	}
	for name, bad := range map[string]*message{
		"another size": part("c", 4), "too long": part("cd", 3), "empty": part("", 3), "negative size": part("c", -1),
	} {
		if a.add(bad) {
			t.Errorf("a part was accepted: %s", name)
		}
	}
	if !a.add(part("c", 3)) || string(a.whole()) != "abc" {
		t.Errorf("the whole is %q", a.whole())
	}
	if new(assembly).add(part("a", maxSize+1)) {
		t.Error("a whole above the limit was begun")
	}
}
