package comet

import (
	"strings"
	"testing"
)

func TestReservedChannelsReachOnlyPeers(t *testing.T) {
	t.Parallel()
	s := testServer(t, patience)
	subscriber := func(id string, peer bool) *session {
		one := s.newSession(id, peer)
		one.accept(longPolling)
		if _, bad := s.channels.subscribe(one, peer, "/**"); bad != "" {
			t.Fatal(bad)
		}
		return one
	}
	client, extended, peer := subscriber("client", false), subscriber("extended", false), subscriber("peer", true)
	extended.handle().AddExtension(Extension{Outgoing: func(*Session, *Message) bool { return true }})
	all := []string{"/seti/all", "/oort/cloud", "/setix/all"}
	for _, name := range all {
		channel, _ := s.Channel(name)
		if err := channel.Publish(nil, 1); err != nil {
			t.Fatal(err)
		}
	}
	for one, want := range map[*session][]string{client: all[2:], extended: all[2:], peer: all} {
		got := one.take()
		if len(got) != len(want) {
			t.Fatalf("%s got %d messages, want %v", one.id, len(got), want)
		}
		for i, o := range got {
			if !strings.Contains(string(o.json), want[i]) {
				t.Errorf("%s got %s, want %s", one.id, o.json, want[i])
			}
		}
	}
}
