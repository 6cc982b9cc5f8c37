package judge

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// newRun has a log in which a1 is on the channel /a, at position 1, and was published in second 1.
func newRun() Run {
	r := Run{Publishes: map[string]Publish{}}
	for i, id := range strings.Fields("a1 b2 a3 b4 a5") {
		r.Log = append(r.Log, Record{uint64(i + 1), "/" + id[:1], id})
		r.Publishes[id] = Publish{time.Unix(int64(i+1), 0), true, uint64(i + 1), time.Unix(int64(i+1), 1), false}
	}
	return r
}

func expect(t *testing.T, r Run, want string) {
	t.Helper()
	var all []string
	for _, f := range Check(r) {
		all = append(all, fmt.Sprint(f.Kind, " ", f.Cases))
	}
	if got := strings.Join(all, "; "); got != want {
		t.Errorf("found %q, want %q", got, want)
	}
}

func TestCallback(t *testing.T) {
	a, all := []Subscription{{Name: "/a"}}, []Subscription{{Name: "/*"}}
	later, expired := []Subscription{{Name: "/a", After: 3}}, []Subscription{{Name: "/a", Gap: "expired"}}
	for name, c := range map[string]struct {
		subscriptions []Subscription
		events, want  string // !reason is a gap of /a in second 4
	}{
		"whole":                  {a, "a1 a3 a5", ""},
		"channels alternate":     {all, "b2 b4 a1 a3 a5", ""},
		"first missing":          {a, "a3 a5", "missed [a1]"},
		"hole":                   {a, "a1 a5", "missed [a3]"},
		"deaf":                   {a, "", "missed [a1 a3 a5]"},
		"double":                 {a, "a1 a3 a1 a5", "got twice [a1]"},
		"overlap":                {[]Subscription{a[0], all[0]}, "a1 a1 b2 a3 b4 a5", "got twice [a1]"},
		"order":                  {a, "a5 a1 a3", "got out of order [a1 a3]"},
		"another channel":        {a, "a1 b2 a3 a5", "got, but not owed [b2]"},
		"not in the log":         {a, "a1 a3 a5 a6", "got, but not owed [a6]"},
		"after a position":       {later, "a5", ""},
		"at the position":        {later, "a3 a5", "got, but not owed [a3]"},
		"gap":                    {expired, "!expired a5", ""},
		"gap without a cause":    {a, "a1 !expired a5", "gap without a cause [expired]"},
		"gap twice":              {expired, "!expired !expired a5", "gap without a cause [expired]"},
		"gap for another reason": {expired, "!unknown a5", "gap without a cause [unknown]; gap not told [expired]"},
		"loss after a gap":       {expired, "!expired", "missed [a5]"},
		"gap told too late":      {expired, "a3 !expired a5", "missed [a1]"},
		"gap of another channel": {[]Subscription{expired[0], {Name: "/b"}}, "!expired b4 a5", "missed [b2]"},
	} {
		t.Run(name, func(t *testing.T) {
			callback := Callback{Subscriptions: c.subscriptions}
			for word := range strings.FieldsSeq(c.events) {
				e := Event{Channel: "/" + word[:1], ID: word}
				if word[0] == '!' {
					e = Event{At: time.Unix(4, 0), Channel: "/a", Gap: word[1:]}
				}
				callback.Events = append(callback.Events, e)
			}
			r := newRun()
			r.Callbacks = []Callback{callback}
			expect(t, r, c.want)
		})
	}
}

func TestLog(t *testing.T) {
	for want, change := range map[string]func(*Run){
		"": func(r *Run) { r.Publishes["a1"], r.Publishes["a6"] = Publish{}, Publish{} }, // unknown outcomes

		"confirmed, but not kept [a1]":                 func(r *Run) { r.Log = r.Log[1:] },
		"kept twice [a1]":                              func(r *Run) { r.Log = append(r.Log, Record{6, "/a", "a1"}) },
		"kept, but never published [b2]":               func(r *Run) { delete(r.Publishes, "b2") },
		"kept at another position than confirmed [a5]": func(r *Run) { r.Log[4].Position++ },
	} {
		r := newRun()
		change(&r)
		expect(t, r, want)
	}
}

// The backup has a1 and b2, and the restore has undone a3.
func TestRestore(t *testing.T) {
	gap := func(second int64) Event { return Event{At: time.Unix(second, 0), Channel: "/a", Gap: "expired"} }
	for want, change := range map[string]func(*Run){
		"": func(*Run) {},

		"confirmed, but not kept [b2]":      func(r *Run) { r.Log = slices.Delete(r.Log, 1, 2) },
		"confirmed, but not kept [b4]":      func(r *Run) { r.Log = slices.Delete(r.Log, 2, 3) },
		"gap not told [the restore, on /a]": func(r *Run) { r.Callbacks[0].Events = slices.Delete(r.Callbacks[0].Events, 2, 3) },
		"gap without a cause [expired]":     func(r *Run) { r.Callbacks[0].Events = append(r.Callbacks[0].Events, gap(2)) },
	} {
		r := newRun()
		r.Log = slices.Delete(r.Log, 2, 3)
		r.Restore = &Restore{BackupBegan: time.Unix(3, 0), Began: time.Unix(3, 5), Ended: time.Unix(4, 5), LastPosition: 2, NextPosition: 4}
		r.Callbacks = []Callback{{
			Subscriptions: []Subscription{{Name: "/a"}},
			Events:        []Event{{Channel: "/a", ID: "a1"}, {Channel: "/a", ID: "a3"}, gap(4), {Channel: "/a", ID: "a5"}},
		}}
		change(&r)
		expect(t, r, want)
	}
}

// The operator has erased a3.
func TestErasure(t *testing.T) {
	for _, c := range []struct {
		isKept       bool
		events, want string
	}{
		{false, "a1 a5", ""},
		{false, "a1 a3 a5", ""},
		{false, "a1 a3", "missed [a5]"},
		{true, "a1 a3 a5", "kept, although erased [a3]"},
	} {
		r, callback := newRun(), Callback{Subscriptions: []Subscription{{Name: "/a"}}}
		erased := r.Publishes["a3"]
		erased.Erased = true
		r.Publishes["a3"] = erased
		if !c.isKept {
			r.Log = slices.Delete(r.Log, 2, 3)
		}
		for id := range strings.FieldsSeq(c.events) {
			callback.Events = append(callback.Events, Event{Channel: "/a", ID: id})
		}
		r.Callbacks = []Callback{callback}
		expect(t, r, c.want)
	}
}
