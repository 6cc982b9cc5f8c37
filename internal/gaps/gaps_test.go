package gaps

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
)

func TestPublishedKnowsEachNameThatCoversAChannel(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	randomChannel := func() (channel string) {
		for range 1 + random.IntN(maxDepth+3) {
			channel += fmt.Sprint("/", random.IntN(2))
		}
		return channel
	}
	var p Published
	want := map[string]Stamp{}
	for at := Stamp(1); at <= 300; at++ {
		channel := randomChannel()
		p.Note(channel, at)
		for _, name := range bayeux.Covering(channel) {
			want[name] = at
		}
	}
	asked, tooLate := 0, 0
	for range 1000 {
		for _, name := range bayeux.Covering(randomChannel()) {
			got := p.Latest(name)
			if got < want[name] {
				t.Fatalf("%s: got %d, which is earlier than its last message at %d", name, got, want[name])
			}
			if isToldApart := strings.Count(name, "/") <= maxDepth+1; isToldApart {
				asked++
				if got > want[name] {
					tooLate++
				}
			}
		}
	}
	if tooLate > asked/100 {
		t.Errorf("%d of %d answers were too late", tooLate, asked)
	}
}

func TestPublishedBlamesFewQuietChannelsAmongManyActiveOnes(t *testing.T) {
	t.Parallel()
	const channels, gapBegins = 100_000, 2
	for _, form := range []string{"/rooms/%d", "/org/7/user/%d/inbox"} {
		var p Published
		for i := range 5 * channels { // The table has been full for long.
			p.Note(fmt.Sprint("/earlier/", i), gapBegins-1)
		}
		for i := range channels {
			p.Note(fmt.Sprintf(form, i), gapBegins)
		}
		blamed := 0
		for i := range channels {
			if p.Latest(fmt.Sprintf(form, i)) != gapBegins {
				t.Fatalf("%s: the message on channel %d is forgotten", form, i)
			}
			if p.Latest(fmt.Sprintf(form, channels+i)) >= gapBegins {
				blamed++
			}
		}
		t.Logf("%s: %.2f %% of the quiet channels are blamed", form, 100*float64(blamed)/channels)
		if blamed >= channels/20 {
			t.Errorf("%s: %d of %d quiet channels are blamed, want under 5 %%", form, blamed, channels)
		}
	}
}

func TestLedgerFindsTheFirstMissingMessage(t *testing.T) {
	t.Parallel()
	former := Former{Session: "one", Marks: []Mark{{0, 10}, {5, 50}, {6, 60}}}
	for name, c := range map[string]struct {
		received int64
		later    []Former // one for each further handshake
		want     Stamp    // the first that may be missing
	}{
		"all has arrived":                 {6, []Former{former}, 60},
		"the last is missing":             {5, []Former{former}, 50},
		"between two marks":               {4, []Former{former}, 10},
		"a session without a subscribe":   {5, []Former{former, former}, 50},
		"a session that has not finished": {5, []Former{former, {Session: "two", Marks: []Mark{{0, 90}}}}, 50},
		"the other comet has forgotten":   {6, []Former{{}}, 1},
		"an unknown session":              {6, []Former{{Session: "other", Marks: former.Marks}}, 1},
	} {
		var l Ledger
		l.BeginSession("one's id", Former{}).Store(c.received)
		l.Settle(7)
		if l.Lacks(7, Never-1) {
			t.Errorf("%s: a settled interest lacks a message", name)
		}
		for _, former := range c.later {
			l.BeginSession("two's id", Decode[Former](Encode(former)))
		}
		if l.Lacks(7, c.want-1) || !l.Lacks(7, c.want) {
			t.Errorf("%s: messages are missing from %d, want %d", name, l.missingFrom, c.want)
		}
		if !l.Lacks(8, 1) || l.Lacks(8, 0) {
			t.Errorf("%s: a newer interest must lack any message before its subscription", name)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(`{"session":"a","marks":[[0,1],[2,3]]}`)
	f.Add(`{"now":-9223372036854775808,"last":[1,9223372036854775807]}`)
	f.Fuzz(func(t *testing.T, text string) {
		var l Ledger
		l.BeginSession("a", Decode[Former](bayeux.RawJSON(text)))
		l.BeginSession("b", Decode[Former](bayeux.RawJSON(text)))
		preceding, arrived := Decode[Preceding](bayeux.RawJSON(text)), time.Now()
		for _, at := range preceding.Last {
			if preceding.LocalTime(at, arrived).After(arrived) {
				t.Errorf("%s names a message after its own arrival", text)
			}
		}
	})
}

func BenchmarkNote(b *testing.B) {
	var p Published
	for b.Loop() {
		p.Note("/rooms/17/chat", Now())
	}
}
