package access

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestMistakesOfLimitAndSender(t *testing.T) {
	t.Parallel()
	const publishing = "allow: [publish], who: anyone, "
	for fields, want := range map[string]string{
		publishing + "limit: {messages: 1_000, bytes: 5, per: 1m}, sender: true": "<nil>",
		publishing + "limit: {}":                                      "limit: needs messages or bytes",
		publishing + "limit: {messages: 0, bytes: 5, per: 1s}":        `line 1: limit: messages: "0" is not a whole number above 0`,
		publishing + "limit: {messages: 1.5, per: 1s}":                `line 1: limit: messages: "1.5" is not`,
		publishing + "limit: {messages: -1, per: 1s}":                 `line 1: limit: messages: "-1" is not`,
		publishing + "limit: {messages: 1KB, per: 1s}":                `line 1: limit: messages: "1KB" is not`,
		publishing + "limit: {bytes: 0KB, per: 1s}":                   `line 1: limit: bytes: "0KB" is not a size above 0`,
		publishing + "limit: {bytes: 20.000, per: 1s}":                `line 1: limit: bytes: "20.000" is not a size`,
		publishing + "limit: {bytes: [1], per: 1s}":                   `line 1: limit: bytes: "[1]" is not a size`,
		publishing + "limit: {messages: 1}":                           "limit: per: must be a time",
		publishing + "limit: {messages: 1, per: 3600}":                `line 1: limit: per: "3600" needs a unit`,
		publishing + "limit: {messages: 1, per: 25h}":                 `line 1: limit: per: "25h" is not a time from 1s to 24h`,
		publishing + "limit: {message: 1, per: 1s}":                   `unknown field "message"`,
		publishing + "limit: 20":                                      `line 1: "limit": must be a mapping`,
		publishing + "sender: yes":                                    `line 1: "sender": must be true or false`,
		"allow: [subscribe], who: anyone, limit: {bytes: 1, per: 1s}": "limit: has no effect",
		"allow: [subscribe], who: anyone, sender: true":               "sender: has no effect",
		"allow: [publish], who: anonymous, sender: true":              "sender: has no effect",
	} {
		if _, err := ParseRules([]byte("rules: [{channel: /a, " + fields + "}]")); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %s", fields, err, want)
		}
	}
}

func TestLimitsTakeTheUnitsOfSettings(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]Limit{
		"{bytes: 20KB, per: 1d}":                       {Bytes: 20_000, Per: 24 * time.Hour},
		`{bytes: "1.5 MiB", per: '0.5d'}`:              {Bytes: 3 << 19, Per: 12 * time.Hour},
		"{messages: 1_000, bytes: 20_000, per: 1m30s}": {Messages: 1000, Bytes: 20_000, Per: 90 * time.Second},
		"{messages: 010, bytes: 010, per: !!str 10s}":  {Messages: 10, Bytes: 10, Per: 10 * time.Second},
		"{messages: &n 7, bytes: *n, per: 1000ms}":     {Messages: 7, Bytes: 7, Per: time.Second},
		"{messages: +5, bytes: null, per: 24h}":        {Messages: 5, Per: 24 * time.Hour},
	} {
		r, err := ParseRules([]byte("rules: [{channel: /a, allow: [publish], who: anyone, limit: " + text + "}]"))
		if err != nil {
			t.Errorf("%s: got %v, want %+v", text, err, want)
		} else if got := r.rules[0].Limit; got != want {
			t.Errorf("%s: got %+v, want %+v", text, got, want)
		}
	}
}

func TestEachBadValueOfALimitIsReportedOnceWithItsLine(t *testing.T) {
	t.Parallel()
	_, err := ParseRules([]byte(`rules:
  - channel: /a
    allow: [publish]
    limit:
      bytes: 20k
      per: 2d
`))
	const want = `line 5: limit: bytes: "20k" is not a size like 4096, 64KiB or 1GiB
line 6: limit: per: "2d" is not a time from 1s to 24h, such as 10s or 1d
rule 1: who: is missing; use one of anyone, authenticated, anonymous`
	if got := fmt.Sprint(err); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestLimitThatAnotherRuleAlwaysLifts(t *testing.T) {
	t.Parallel()
	const (
		anyone  = ", allow: publish, who: anyone"
		users   = ", allow: publish, who: authenticated"
		guests  = ", allow: publish, who: anonymous"
		asks    = ", ask: publish, who: anyone"
		editors = ", allow: publish, claims: [{name: role, equals: editor}]"
		admins  = ", allow: publish, claims: [{name: role, equals: admin}]"
		seniors = ", allow: publish, claims: [{name: level, equals: 3}, {name: role, equals: editor}]"
	)
	for _, c := range []struct {
		limited, other string
		want           bool
	}{
		{"/a/b" + anyone, "/a/*" + anyone, true},
		{"/a/b/" + anyone, "/a/b" + anyone, true},
		{"/a/b/**" + guests, "/**" + anyone, true},
		{"/a/*" + editors, "/a/*" + users, true},
		{"/a" + seniors, "/a" + editors, true},
		{"'/a/{sub}'" + users, "/a/*" + users, true},
		{"'/a/{sub}/b'" + users, "'/a/{sub}/**', allow: publish", true},
		{"/a" + asks, "/a" + anyone, true},
		{"/a" + asks, "/a" + asks, true},

		// The other rule covers fewer channels.
		{"/a/*" + anyone, "/a/b" + anyone, false},
		{"/a/**" + anyone, "/a/*" + anyone, false},
		{"/a/b/c" + anyone, "/a/*" + anyone, false},
		{"/a" + anyone, "/a/**" + anyone, false},
		{"/a/b" + users, "'/a/{sub}'" + users, false},
		{"'/a/{team}'" + users, "'/a/{sub}'" + users, false},

		// It covers fewer clients.
		{"/a" + anyone, "/**" + users, false},
		{"/a" + users, "/**" + guests, false},
		{"/a" + users, "/**" + editors, false},
		{"/a" + editors, "/**" + admins, false},
		{"/a" + editors, "/**" + seniors, false},

		// It does not grant unlimited publishes.
		{"/a" + anyone, "/**, allow: [subscribe, create], who: anyone", false},
		{"/a" + anyone, "/**" + asks, false},
		{"/a" + anyone, "/**" + anyone + ", limit: {messages: 9, per: 1h}", false},
	} {
		rules, err := ParseRules(fmt.Appendf(nil, "rules: [{channel: %s, limit: {messages: 3, per: 1h}}, {channel: %s}]", c.limited, c.other))
		if err != nil {
			t.Fatal(err)
		}
		warnings := fmt.Sprint(rules.Warnings())
		if got := strings.Contains(warnings, "limit: never applies"); got != c.want {
			t.Errorf("a limit on {%s} beside {%s}: got the warnings %s, want a warning: %v", c.limited, c.other, warnings, c.want)
		}
	}
}

func TestBucketsAreBoundedAndGoAway(t *testing.T) {
	t.Parallel()
	b, rule, now := newBuckets(), &Rule{Limit: Limit{Messages: 1, Per: time.Second}}, time.Now()
	for i := range maxBuckets + 10 {
		b.takeMessage(rule, strconv.Itoa(i), 1, now)
		if b.takeMessage(rule, "flooder", 1, now) != (i == 0) {
			t.Fatalf("the flooder was forgotten after %d others", i)
		}
	}
	if b.recent.Len() != maxBuckets {
		t.Errorf("%d buckets, want %d", b.recent.Len(), maxBuckets)
	}
	for range maxBuckets {
		now = now.Add(2 * time.Second)
		b.takeMessage(rule, "ann", 1, now)
	}
	if b.recent.Len() != 1 {
		t.Errorf("%d buckets are left, want 1", b.recent.Len())
	}
}

// Whatever limit is accepted lets a message of its size through, and no more than its amounts.
func FuzzLimit(f *testing.F) {
	f.Add("{messages: 3, bytes: 200, per: 10s}", uint16(50))
	f.Add("{bytes: 9223372036854775807, messages: 7, per: 24h}", uint16(1))
	f.Fuzz(func(t *testing.T, text string, size uint16) {
		r, err := ParseRules([]byte("rules: [{channel: /a, allow: [publish], who: anyone, limit: " + text + "}]"))
		if err != nil || r.rules[0].Limit == (Limit{}) {
			return
		}
		b, l, now, n := newBuckets(), r.rules[0].Limit, time.Now(), int64(0)
		for n < 100 && b.takeMessage(&r.rules[0], "ann", int64(size), now) {
			n++
		}
		if (n > 0) != l.admitsSize(int64(size)) || (l.Messages > 0 && n > l.Messages) || (l.Bytes > 0 && n*int64(size) > l.Bytes) {
			t.Errorf("%+v lets %d messages of %d bytes through", l, n, size)
		}
	})
}
