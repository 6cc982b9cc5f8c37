package seti

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/cluster/oort"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const ownURL = "http://own/cometd"

var other = oort.Member{URL: "http://other/cometd", ID: "1"}

// newJoined returns a Seti that does not run, in a cloud that does not run, and that other has joined.
func newJoined(tb testing.TB) *Seti {
	tb.Helper()
	named := comet.DefaultConfig()
	named.Name = "comet"
	server, err := comet.New(named)
	if err != nil {
		tb.Fatal(err)
	}
	cfg := oort.DefaultConfig()
	cfg.URL, cfg.Secret = ownURL, "s"
	cloud, err := oort.New(cfg, nil, server)
	if err != nil {
		tb.Fatal(err)
	}
	s, err := New(Config{Server: server, Cloud: cloud})
	if err != nil {
		tb.Fatal(err)
	}
	s.onJoin(other)
	s.OnPresence(func(Presence) {})
	return s
}

// applyShorthand takes a presence in short: "+ann,bob", "-ann", a list "=ann", its first piece "=ann…", a later one "+ann…", a
// list that has taken the other link, "~ann", or the one with which CometD answers a subscription, "!ann". A "?" is no
// presence, but that subscription.
func (s *Seti) applyShorthand(step string) {
	if step == "?" {
		s.asComponent().OnObserve(other)
		return
	}
	names, more := strings.CutSuffix(step[1:], "…")
	data := map[string]any{"oortURL": other.URL, "presence": step[0] != '-', "replace": strings.Contains("=~!", step[:1])}
	data["alive"] = step[0] == '!'
	data["userIds"] = append([]string{}, strings.FieldsFunc(names, func(r rune) bool { return r == ',' })...)
	if more {
		data[fieldMore] = true
	}
	text, _ := bayeux.JSON(data)
	channel := channelAll
	if step[0] == '~' {
		channel = channelOf(ownURL)
	}
	s.onMessage(other, &bayeux.Message{Channel: channel, Data: text})
}

func (s *Seti) mustBeConsistent(tb testing.TB) {
	tb.Helper()
	if err := s.ConsistencyCheck(); err != nil {
		tb.Fatal(err)
	}
}

func TestPresences(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, steps, want string
		known             bool
	}{
		{"changes before any list", "+ann,bob -ann", "bob", false},
		{"a list replaces", "+ann,bob =bob,eve", "bob,eve", true},
		{"a Seti stops", "=ann =", "", true},
		{"nobody goes between two pieces", "=ann,bob,eve =ann…", "ann,bob,eve", false},
		{"the last piece ends the list", "=ann,bob,eve =ann… +zoe… +bob", "ann,bob,zoe", true},
		{"a list begins again", "=ann… =bob", "bob", true},
		{"the rest of a list is no list", "+ann… +bob", "ann,bob", false},
		{"the other link brings the only list", "~ann,bob", "ann,bob", true},
		{"that list is older than changes", "+eve -bob ~ann,bob", "ann,eve", true},
		{"that list is older than a list", "=ann ~bob", "ann", true},
		{"CometD's first list is older than changes", "+eve -bob !ann,bob ~ann,eve", "ann,eve", true},
		{"also after a list on the other link", "~ann,bob ? +eve -bob !ann,bob", "ann,eve", true},
		{"and if that comes in between", "+eve -bob ~ann,bob,eve !ann,bob", "ann,eve", true},
		{"who goes after that list is noted as well", "-bob ~ann -eve !ann,bob,eve", "ann", true},
		{"nothing overtakes a list of Halley's", "+ann… +eve !bob", "bob", true},
		{"it corrects the list of the other link", "? ~ann,bob !ann", "ann", true},
		{"its later lists replace", "!ann +eve ? !bob", "bob", true},
		{"they may be older than changes, too", "!ann,bob,zoe ? +eve -bob !ann,bob", "ann,eve", true},
		{"who went before the subscription may be back", "~ann,bob -bob ? !ann,bob", "ann,bob", true},
		{"a list that nobody awaits replaces", "!ann +eve !bob", "bob", true},
		{"a Seti stops while its list is awaited", "~ann +eve =", "", true},
		{"a subscription does not disturb the pieces of a list", "=ann… ? +bob", "ann,bob", true},
		{"who has gone may return", "-bob +bob ~ann", "ann,bob", true},
	} {
		s := newJoined(t)
		for step := range strings.FieldsSeq(c.steps) {
			s.applyShorthand(step)
			s.mustBeConsistent(t)
		}
		if got := strings.Join(s.Users(), ","); got != c.want || s.peers[other.URL].hasCompleteList() != c.known {
			t.Errorf("%s: users %q, want %q; all known: want %v", c.name, got, c.want, c.known)
		}
		s.onLeave(other)
		if s.remoteBytes != 0 || len(s.pendingEvents) != 0 {
			t.Errorf("%s: %d bytes and the events %v are left", c.name, s.remoteBytes, s.pendingEvents)
		}
	}
}

func TestNamesOfPeersAreLimited(t *testing.T) {
	t.Parallel()
	s := newJoined(t)
	s.remoteLimit = 2 * (entryBytes + 1)
	s.applyShorthand("-v,w,x") // also what is remembered until the first list
	s.mustBeConsistent(t)
	s.applyShorthand("=a,b,c," + strings.Repeat("x", MaxUser+1))
	full, malformed := testutil.ToFloat64(s.drops.total.WithLabelValues("full")), testutil.ToFloat64(s.drops.total.WithLabelValues("malformed"))
	if p := s.peers[other.URL]; len(p.users) != 2 || p.hasCompleteList() || full != 2 || malformed != 1 {
		t.Errorf("users %v, known %v, dropped %v and %v", p.users, p.hasCompleteList(), full, malformed)
	}
	s.applyShorthand("=a")
	if !s.peers[other.URL].hasCompleteList() {
		t.Error("a list that fits is not taken for whole")
	}
	for step := range strings.FieldsSeq("=a,b,c ? !a") {
		s.applyShorthand(step)
	}
	if !s.peers[other.URL].hasCompleteList() {
		t.Error("the answer to a subscription fits, and is not taken for whole")
	}
}

func TestAwaitedListIsGivenUpOnceThereIsAnother(t *testing.T) {
	t.Parallel()
	s := newJoined(t)
	for i := range maxGone + 1 {
		s.applyShorthand(fmt.Sprint("-", i))
	}
	s.applyShorthand("~0")
	if len(s.Users()) != 0 {
		t.Error("the first list has brought back a user who has gone")
	}
	s.applyShorthand("-ann")
	s.mustBeConsistent(t)
	if s.remoteBytes != 0 {
		t.Errorf("users who have gone take %d bytes", s.remoteBytes)
	}
}

func TestPeerSpeaksOnlyForItself(t *testing.T) {
	t.Parallel()
	s := newJoined(t)
	s.onMessage(other, &bayeux.Message{Channel: channelAll, Data: `{"userIds":["ann"],"oortURL":"http://third/cometd","presence":true}`})
	s.onJoin(oort.Member{URL: other.URL, ID: "2"})
	s.applyShorthand("?")
	s.applyShorthand("+bob")
	s.onLeave(other)
	if len(s.Users()) != 0 || len(s.peers) != 1 {
		t.Errorf("users %v of %d comets", s.Users(), len(s.peers))
	}
}

func TestPiecesFitCometD(t *testing.T) {
	t.Parallel()
	var users, got []string
	for i := range 3000 {
		users = append(users, fmt.Sprint(i, strings.Repeat("\x01", i%(MaxUser-4)))) // six times as long in JSON
	}
	for _, piece := range splitUsers(users) {
		var names []string
		if err := json.Unmarshal([]byte(piece), &names); err != nil || len(piece) > 32<<10 {
			t.Fatalf("a piece of %d bytes: %v", len(piece), err)
		}
		got = append(got, names...)
	}
	if !slices.Equal(got, users) {
		t.Errorf("%d users of %d", len(got), len(users))
	}
}

func TestID(t *testing.T) {
	t.Parallel()
	if got := idOf("http://[::1]:9101/my_-é/cometd"); got != "http_1_9101_my_cometd" {
		t.Error(got)
	}
}

func FuzzMessages(f *testing.F) {
	f.Add(uint8(0), `{"userIds":["a","b"],"oortURL":"http://other/cometd","presence":true,"replace":true,"alive":true,"halley.more":true}`)
	f.Add(uint8(1), `{"userIds":["a"],"oortURL":"http://other/cometd","presence":false}`)
	f.Add(uint8(1), `{"userId":"ann","channel":"/a","data":[1]}`)
	f.Add(uint8(2), `{"id":1,"ask":"lookup","userId":"ann"}`)
	f.Add(uint8(2), `{"id":1,"ask":"expire","userId":"ann","channel":"/a/*"}`)
	f.Add(uint8(2), `{"id":1,"count":1,"sessions":[{"id":"x"},null]}`)
	f.Fuzz(func(t *testing.T, channel uint8, data string) {
		s := newJoined(t)
		s.remoteLimit = 300
		m := &bayeux.Message{Channel: []string{channelAll, channelOf(ownURL), channelRequests}[channel%3], Data: bayeux.RawJSON(data)}
		for _, step := range []string{"+a", "~b", "?", "=a,c…", "+d"} {
			s.onMessage(other, m)
			s.applyShorthand(step)
			s.mustBeConsistent(t)
		}
	})
}

func TestListsForOneCometHaveAPause(t *testing.T) {
	t.Parallel()
	s := newJoined(t)
	testenv.Run(t, func(t *testing.T) {
		for i, waits := range []bool{false, true, false} {
			s.onMessage(other, &bayeux.Message{Channel: channelAll, Data: `{"userIds":[],"oortURL":"http://other/cometd","presence":true,"alive":true}`})
			if s.announceToPeers() != waits {
				t.Errorf("request %d: want waits = %v", i, waits)
			}
			time.Sleep(600 * time.Millisecond)
		}
	})
}
