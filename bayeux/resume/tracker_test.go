package resume

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// play runs steps such as "subscribe /a" or "/a/b {marks}", each followed by "=> what it returns".
func play(t *testing.T, tr *Tracker, script string) {
	t.Helper()
	for line := range strings.Lines(strings.TrimSpace(script)) {
		step, want, _ := strings.Cut(line, "=>")
		words := append(strings.Fields(step), "", "")
		got := ""
		switch words[0] {
		case "subscribe":
			got = string(tr.Subscribe(words[1]))
		case "unsubscribe":
			tr.Unsubscribe(words[1])
		case "connect":
			got = string(tr.Connect())
		default:
			m := &bayeux.Message{Channel: words[0], Ext: bayeux.RawJSON("").With(Ext, bayeux.RawJSON(words[1]))}
			m.Successful = words[0] == bayeux.MetaConnect
			if words[0] == "subscribed" {
				m = &bayeux.Message{
					Channel: bayeux.MetaSubscribe, Successful: true, Subscription: bayeux.String(words[1]),
					Ext: bayeux.RawJSON("").With(Ext, bayeux.RawJSON(words[2])),
				}
			}
			pass, gaps := tr.Receive(m)
			if !pass {
				got = "drop "
			}
			for _, gap := range gaps {
				got += fmt.Sprint(gap)
			}
		}
		if strings.TrimSpace(got) != strings.TrimSpace(want) {
			t.Fatalf("%s: got %q", strings.TrimSpace(line), got)
		}
	}
}

func TestTracker(t *testing.T) {
	for name, script := range map[string]string{
		"a position goes back, and what comes again is dropped": `
			subscribe /a => {}
			subscribed /a {"/a":{"position":10}}
			/a {"/a":{"position":12}}
			connect => {"/a":{"position":12}}
			/a {"/a":{"position":12}} => drop
			/meta/connect {"/a":{"position":20}}
			subscribe /a => {"/a":{"position":20}}
			unsubscribe /a
			connect
			subscribe /a => {}`,
		"a connect names what has come since one was answered": `
			subscribe /a => {}
			subscribe /b => {}
			subscribed /a {"/a":{"position":10}}
			connect => {"/a":{"position":10}}
			subscribed /b {"/b":{"position":10}}
			connect => {"/a":{"position":10},"/b":{"position":10}}
			/meta/connect
			connect
			/a {"/a":{"position":10}} => drop
			connect => {"/a":{"position":10}}`,
		"a message may overtake the reply": `
			subscribe /a => {}
			/a {"/a":{"position":12}}
			subscribed /a {"/a":{"position":10}}
			connect => {"/a":{"position":12}}`,
		"a gap is told once, though it comes twice": `
			subscribe /a => {}
			subscribed /a {"/a":{"position":10}}
			subscribed /a {"/a":{"position":50,"gap":"expired","after":10}} => {/a expired}
			/service/resume {"/a":{"position":50,"gap":"expired","after":10}} => drop
			/service/resume {"/a":{"position":5,"gap":"unknown","after":50}} => drop {/a unknown}
			/a {"/a":{"position":6}}`,
		"a server that keeps nothing is a gap, and its marks are a publisher's": `
			subscribe /a => {}
			subscribed /a {"/a":{"position":10}}
			subscribed /a => {/a not_durable}
			/a {"/a":{"position":99}}
			/a {"/a":{"position":99}}
			subscribe /a => {}
			subscribed /a`,
		"the first mark after a server that keeps nothing is one gap": `
			subscribe /a => {}
			subscribed /a
			subscribe /a => {}
			subscribed /a
			subscribe /a => {}
			subscribed /a {"/a":{"position":10}} => {/a not_durable}
			/a {"/a":{"position":11}}
			subscribe /a => {"/a":{"position":11}}
			subscribed /a {"/a":{"position":11}}`,
		"that mark may be a message's, or have a gap of its own": `
			subscribe /a => {}
			subscribe /b => {}
			subscribed /a
			subscribed /b
			subscribe /a => {}
			subscribe /b => {}
			/a {"/a":{"position":11}} => {/a not_durable}
			subscribed /a {"/a":{"position":10}}
			subscribed /b {"/b":{"position":10,"gap":"unknown"}} => {/b unknown}`,
		"a new subscription has no gap from a server that keeps nothing": `
			subscribe /a => {}
			subscribed /a
			unsubscribe /a
			subscribe /a => {}
			subscribed /a {"/a":{"position":10}}`,
		"a subscription that began while the store was away says so": `
			subscribe /a => {}
			subscribed /a {"/a":{"position":0}}
			subscribe /a => {"/a":{"position":0}}`,
		"overlapping subscriptions bring a message once, also after one has ended": `
			subscribe /a/* => {}
			subscribed /a/* {"/a/*":{"position":10}}
			subscribe /a/b => {}
			subscribed /a/b {"/a/b":{"position":12}}
			/a/b {"/a/b":{"position":14}}
			unsubscribe /a/b
			/a/b {"/a/*":{"position":11}}
			/a/c {"/a/*":{"position":13}}
			/a/b {"/a/*":{"position":14}} => drop
			connect => {"/a/*":{"position":14}}`,
		"what was on its way during an unsubscribe comes once for the subscription that stays": `
			subscribe /a/* => {}
			subscribed /a/* {"/a/*":{"position":10}}
			subscribe /a/b => {}
			unsubscribe /a/b
			/a/b/ {"/a/b":{"position":11}}
			subscribe /a/b => {}
			/a/b {"/a/b":{"position":12}}
			subscribed /a/b {"/a/b":{"position":20}}
			/a/b {"/a/b":{"position":13}}
			/a/b/ {"/a/*":{"position":11}} => drop
			/a/b {"/a/*":{"position":12}} => drop
			/a/b {"/a/*":{"position":13}} => drop
			/a/b {"/a/*":{"position":14}}`,
	} {
		t.Run(name, func(t *testing.T) { play(t, &Tracker{}, script) })
	}
}

func TestTrackerBeginsInThePast(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		var tr Tracker
		tr.SetSince("/a", time.Now().Add(-time.Minute))
		tr.SetPosition("/b", 7)
		play(t, &tr, `
			subscribe /a => {"/a":{"seconds":61}}
			subscribed /a {"/a":{"position":3}}
			subscribe /a => {"/a":{"position":3}}
			subscribe /b => {"/b":{"position":7}}`)
	})
}

func FuzzTracker(f *testing.F) {
	f.Add(`{"channel":"/a","ext":{"halley.resume":{"/a":{"position":3,"gap":"x\"","after":1e9}}}}`)
	f.Add(`{"channel":"/meta/subscribe","successful":true,"subscription":["/a",""]}`)
	f.Fuzz(func(t *testing.T, text string) {
		messages, _ := bayeux.Parse([]byte(text))
		var tr Tracker
		tr.Subscribe("/a", "/**")
		for i := range messages {
			tr.Receive(&messages[i])
		}
		if _, err := bayeux.JSON(tr.Subscribe("/a", "/**")); err != nil || len(tr.places) > 2 {
			t.Fatal(err, tr.places)
		}
	})
}
