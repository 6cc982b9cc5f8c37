package crowd

import "testing"

func TestChannelsOfARun(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		given         Channels
		rooms         int
		room, pattern string
	}{
		{"/chaos/**", 1, "/chaos/run/0", "/chaos/**"},
		{"/chat/*", 2, "/chat/run-0", "/chat/*"},
		{"/chat/test", 2, "/chat/test/run/0", "/chat/test/**"},
		{"/chat/test", 1, "/chat/test", "/chat/test"},
	} {
		room, pattern, err := c.given.Room("run", 0, c.rooms), c.given.Pattern(c.rooms), c.given.Validate()
		if room != c.room || pattern != c.pattern || err != nil {
			t.Errorf("got %s, %s and error %v, want %+v", room, pattern, err, c)
		}
	}
	for _, invalid := range []Channels{"", "/", "chat", "/chat/", "/meta", "/service/**", "/a/*/b", "/a*", `/a"b`, "/a\n"} {
		if invalid.Validate() == nil {
			t.Errorf("%q is accepted, want an error", invalid)
		}
	}
}
