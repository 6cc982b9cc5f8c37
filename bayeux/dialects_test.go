package bayeux

import "testing"

func TestNamesThatCometDTakes(t *testing.T) {
	for name, want := range map[string]bool{
		"/a.b": true, "/a / b": true, "/{x}/a": true, "/a{x}/*": true, "/{}/**": true,
		"/a ": false, "/a/* ": false, "/  /a": false, "/{x}/a/*": false,
	} {
		if CometDTakes(name) != want {
			t.Errorf("%q: want %t", name, want)
		}
	}
}
