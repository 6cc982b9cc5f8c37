package node_test

import (
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

const overLimit = "429:publish_limit:too_many_requests"

func (a *application) changeRules(text string) {
	a.writeRules("rules:\n" + text)
	time.Sleep(6 * time.Second)
}

// publishesOnly checks that n publishes succeed, and the next is over the limit.
func (a *application) publishesOnly(v visit, channel string, n int) {
	a.t.Helper()
	for range n {
		a.post(v.publish(channel), succeeded)
	}
	a.post(v.publish(channel), overLimit)
}

func TestLimitIsForEachUserOrAddress(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplicationWithTokens(t)
		a.changeRules(`- {channel: /rooms/*, ask: [publish], who: anyone, limit: {messages: 3, per: 9s}}`)
		a.publishesOnly(a.enter(tokenOf("ann", "", time.Hour)), "/rooms/1", 3)
		again := a.enter(tokenOf("ann", "", time.Hour))
		a.publishesOnly(again, "/rooms/2", 0)
		if len(a.asked) != 3 {
			t.Errorf("the backend was asked %q", a.asked)
		}
		a.publishesOnly(a.enter(tokenOf("192.0.2.1", "", time.Hour)), "/rooms/1", 3)
		a.publishesOnly(a.visitFrom(1), "/rooms/1", 3)
		a.publishesOnly(a.visitFrom(1), "/rooms/1", 0)
		a.publishesOnly(a.visitFrom(2), "/rooms/1", 3)
		if n := a.logged.FilterMessageSnippet("exceeds the rate limit").Len(); n != 1 {
			t.Errorf("%d lines in the log, want 1", n)
		}
		time.Sleep(3 * time.Second)
		a.publishesOnly(again, "/rooms/1", 1)
	})
}

func TestLimitOutlastsAReload(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplicationWithTokens(t)
		a.changeRules(`- {channel: /a, allow: [publish], who: anyone, limit: {messages: 2, per: 1h}}`)
		v := a.enter(tokenOf("ann", "", time.Hour))
		a.post(v.publish("/a"), succeeded)
		a.changeRules(`- {channel: /b, allow: [publish], who: anyone, limit: {messages: 1, per: 1h}}
- {channel: /a, allow: [publish], who: anyone, limit: {messages: 4, per: 1h}}`)
		a.publishesOnly(v, "/a", 2) // half was used
		a.publishesOnly(v, "/b", 1)
	})
}

func TestLimitOfBytes(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplicationWithTokens(t)
		a.changeRules(`- {channel: /a, allow: [publish], who: anyone, limit: {bytes: 1000, per: 1h}}
- {channel: /a, allow: [publish], claims: [{name: role, equals: staff}]}`)
		v, staff := a.enter(tokenOf("ann", "", time.Hour)), a.enter(tokenOf("bob", "staff", time.Hour))
		padded := func(v visit, n int) string {
			return strings.Replace(v.publish("/a"), "{", `{"ext":{"pad":"`+strings.Repeat("x", n)+`"},`, 1)
		}
		a.post(padded(v, 1000), "413:publish_limit:too_large")
		a.post(padded(v, 500), succeeded)
		a.post(padded(v, 500), overLimit)
		a.post(padded(v, 100), succeeded)
		a.post(padded(staff, 2000), succeeded)
	})
}

func TestSenderIsAddedWhereARuleAsks(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplicationWithTokens(t)
		a.changeRules(`- {channel: /**, allow: [subscribe], who: anyone}
- {channel: /plain, allow: [publish], who: anyone}
- {channel: /plain, allow: [publish], sender: true, claims: [{name: role, equals: staff}]}
- {channel: /named, allow: [publish], who: anyone, sender: true}
- {channel: /asked, ask: [publish], who: anyone, sender: true}`)
		reader, ann := a.enter(tokenOf("bob", "", time.Hour), "/**"), a.enter(tokenOf("ann", "", time.Hour))
		for message, named := range map[string]bool{
			ann.publish("/named"): true, ann.publish("/asked"): true, ann.publish("/plain"): false, a.visitFrom(1).publish("/named"): false,
		} {
			a.post(message, succeeded)
			if got := a.post(reader.retry(), `"data":[1]`); strings.Contains(got, `"halley.user":"ann"`) != named || (!named && strings.Contains(got, "halley.user")) {
				t.Errorf("%s arrives as %s", message, got)
			}
		}
	})
}
