package comet

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/halleycomet/halley/comet/internal/move"
	"github.com/halleycomet/halley/internal/gaps"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const subscribeToB = `[{"channel":"/meta/subscribe","clientId":"%","subscription":"/b"}]`

// linkOf makes a session of a comet's link, which is younger than all others and has subscribed.
func (f *fixture) linkOf(comet string) (id string) {
	f.tb.Helper()
	time.Sleep(time.Millisecond)
	id = clientID(f.tb, f.post("?", strings.Replace(countingHandshake, `"secret"`, `"oortId":"`+comet+`","secret"`, 1)))
	mustHold(f.tb, f.post(id, subscribeToB), `"successful":true`)
	return id
}

func (f *fixture) formerLinkOf(comet string) gaps.Former {
	return gaps.Decode[gaps.Former](f.formerLinks.describe(comet))
}

func TestLinkThatEndedFirstIsForgottenFirst(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f, _ := startCloud(t, nil)
		want := map[string]string{"live": shortID(f.linkOf("live"))}
		for i := range maxFormerLinks + 2 {
			comet := fmt.Sprint(i)
			id := f.linkOf(comet)
			f.DropSession(id)
			want[comet] = shortID(id)
		}
		want["0"], want["1"], want["2"] = "", "", ""
		for comet, session := range want {
			if got := f.formerLinkOf(comet).Session; got != session {
				t.Errorf("comet %s had the session %q, want %q", comet, got, session)
			}
		}
	})
}

func TestDelayedSubscribeDoesNotHideTheNewerLink(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f, _ := startCloud(t, nil)
		older, newer := f.linkOf("b"), f.linkOf("b")
		mustHold(t, f.post(older, subscribeToB), `"successful":true`)
		mustBe(t, f.formerLinkOf("b").Session, shortID(newer))
	})
}

func TestGapOfALinkBeginsAtTheMessageThatFoundNoRoom(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f, _ := startCloud(t, nil)
		link := f.session(f.linkOf("b"))
		large := newOutgoing("/b", []byte(`{"channel":"/b","data":`+ofSize(3)+`}`), 0)
		why, _ := link.enqueue(large)
		time.Sleep(time.Second)
		f.handleOverflow(link, why, large)
		marks := f.formerLinkOf("b").Marks
		if want := gaps.NewMark(0, large.created); len(marks) == 0 || marks[len(marks)-1] != want {
			t.Errorf("got the marks %v, want %v at their end", marks, want)
		}
	})
}

func TestLinkOutlivesOnlyAComponentsMessageThatIsTooLarge(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		channel  string
		wantCuts float64
	}{
		"a client's":    {channel: "/b", wantCuts: 1},
		"a component's": {channel: move.Channel},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				f, _ := startCloud(t, nil)
				link := f.session(f.linkOf("b"))
				large := newOutgoing(c.channel, fmt.Appendf(nil, `{"channel":%q,"data":%s}`, c.channel, ofSize(3)), 0)
				why, _ := link.enqueue(large)
				f.handleOverflow(link, why, large)
				synctest.Wait()
				if got := f.cutsBy(dropTooLarge); got != c.wantCuts || f.drops(dropTooLarge) == 0 {
					t.Errorf("%v sessions have ended for %v messages, want %v for some", got, f.drops(dropTooLarge), c.wantCuts)
				}
			})
		})
	}
}
