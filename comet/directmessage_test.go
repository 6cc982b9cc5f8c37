package comet

import "testing"

func TestDirectMessageIsSharedUnlessAnExtensionChangesIt(t *testing.T) {
	t.Parallel()
	f := start(t, func(*Config) {})
	d, err := NewDirectMessage("/a", 1)
	if err != nil {
		t.Fatal(err)
	}
	var got []*outgoing
	for i := range 3 {
		s := f.session(f.connected())
		if i == 0 {
			s.handle().AddExtension(Extension{Outgoing: func(_ *Session, m *Message) bool { m.Set("data", "2"); return true }})
		}
		if err := d.DeliverTo(s.handle()); err != nil {
			t.Fatal(err)
		}
		got = append(got, s.take()...)
	}
	mustBe(t, string(joinedOf(got[:2]).json), `{"channel":"/a","data":2},{"channel":"/a","data":1}`)
	if got[1] != got[2] {
		t.Error("encoded twice")
	}
}

func TestTrailingSlashPassesNoCheck(t *testing.T) {
	t.Parallel()
	f := start(t, func(*Config) {})
	mustHold(t, f.post(f.connected(), `[{"channel":"/service/","clientId":"%"}]`), "data_missing")
	if _, err := NewDirectMessage("/a/*/", 1); err == nil {
		t.Error("a pattern was taken for a channel")
	}
}
