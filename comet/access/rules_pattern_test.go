package access

import (
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/halleycomet/halley/bayeux"
)

// A rule that covers a pattern covers everything that a subscriber to the pattern
// hears: all patterns and channels of up to three segments are tried with each other.
func TestWhatIsCoveredIsCoveredWhole(t *testing.T) {
	t.Parallel()
	var names []string
	for level := []string{""}; len(names) < 100; {
		var next []string
		for _, parent := range level {
			for _, s := range []string{"a", "b", "c"} {
				next = append(next, parent+"/"+s)
			}
			names = append(names, parent+"/*", parent+"/**")
		}
		names = append(names, next...)
		if len(next) > 27 {
			break
		}
		level = next
	}
	rules := append(slices.Clone(names), "/{x}", "/{x}/*", "/{x}/**", "/a/{x}", "/{x}/b", "/{x}/{y}", "/a/{x}/**", "/{x}/b/{y}")
	claims := Claims{"x": "a", "y": "c"}
	covered := 0
	for _, rule := range rules {
		segments := splitPattern(rule)
		covering := func(name string) bool {
			ok, missing := patternCovers(segments, name, claims)
			return ok && !missing
		}
		for _, pattern := range names {
			if !covering(pattern) {
				continue
			}
			covered++
			for _, channel := range names {
				if !bayeux.IsWild(channel) && slices.Contains(bayeux.Covering(channel), pattern) && !covering(channel) {
					t.Errorf("%s covers %s, but not %s, which its subscribers hear", rule, pattern, channel)
				}
			}
		}
		if !slices.Contains(names, rule) {
			continue
		}
		// And of channels a rule covers exactly those that its pattern matches.
		for _, channel := range names {
			if want := slices.Contains(bayeux.Covering(channel), rule); !bayeux.IsWild(channel) && covering(channel) != want {
				t.Errorf("%s covers %s: %v", rule, channel, !want)
			}
		}
	}
	if covered < len(rules) {
		t.Errorf("only %d pairs were covered", covered)
	}
}

func BenchmarkDecide(b *testing.B) {
	rules, err := ParseRules([]byte(exampleRules))
	if err != nil {
		b.Fatal(err)
	}
	who := Claims{"sub": "ann"}
	b.ReportAllocs()
	for b.Loop() {
		if rules.Decide(Publish, "/user/ann/x", who) != Granted {
			b.Fatal("not granted")
		}
	}
}

func rulesFor(t testing.TB, patterns ...string) *Rules {
	t.Helper()
	text := "rules:\n"
	for _, pattern := range patterns {
		text += fmt.Sprintf("  - channel: %s\n    allow: [subscribe]\n    who: authenticated\n", pattern)
	}
	rules, err := ParseRules([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return rules
}

func TestEncodedNameHasOneOwner(t *testing.T) {
	t.Parallel()
	rules := rulesFor(t, "/inbox/{sub|hex}")
	inboxes := map[any]string{
		"ann": "616e6e", "616e6e": "363136653665", "auth0|5f7c": "61757468307c35663763", "f:1:ann": "663a313a616e6e",
		"o'neil@x.ie": "6f276e65696c40782e6965", "josé": "6a6f73c3a9", "a/*": "612f2a", 42.0: "3432",
	}
	for user := range inboxes {
		for owner, inbox := range inboxes {
			if got := rules.Decide(Subscribe, "/inbox/"+inbox, Claims{"sub": user}); (got == Granted) != (user == owner) {
				t.Errorf("%v at the inbox of %v: %s", user, owner, got)
			}
		}
	}
}

func TestListInBothFormsIsOneItem(t *testing.T) {
	t.Parallel()
	rules := rulesFor(t, "/x/{rooms}/{rooms|hex}", "/y/{rooms|hex}/{rooms}")
	for channel, want := range map[string]Reason{"/x/a/61": Granted, "/y/62/b": Granted, "/x/a/62": NoClaim, "/y/62/a": NoClaim} {
		if got := rules.Decide(Subscribe, channel, Claims{"rooms": []any{"a", "b"}}); got != want {
			t.Errorf("%s: %s, want %s", channel, got, want)
		}
	}
}

func TestRefusalsAreExplained(t *testing.T) {
	t.Parallel()
	rules := rulesFor(t, "/plain/{sub}", "/hex/{sub|hex}", "/projects/{id}")
	for _, c := range []struct {
		user          any
		channel, want string
	}{
		{"ann", "/plain/bob", ""}, {"ann", "/hex/626f62", ""}, {"ann", "/other", ""},
		{"ann", "/projects/7", `rule 3 (/projects/{id}): the claim "id" is missing`},
		{"ann", "/hex/ann", "lower-case hexadecimal"}, {"ann", "/hex/616E6E", "lower-case hexadecimal"},
		{"a|b", "/plain/a_b", "use {sub|hex}"}, {1.5, "/plain/1.5", "nor a whole number"},
		{[]any{"a"}, "/hex/61", "neither valid text"}, {"\ufffd", "/hex/efbfbd", "neither valid text"},
	} {
		got := rules.explainRefusal(Subscribe, c.channel, Claims{"sub": c.user})
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%v at %s: %q, want %q", c.user, c.channel, got, c.want)
		}
	}
}

func TestWarningsAboutPatterns(t *testing.T) {
	t.Parallel()
	for patterns, want := range map[string]string{
		"/a/{sub};/b/{sub|hex};/b/*;/b/{id|hex}/x": "",
		"/{org}/{sub|hex};/{org}/news":             "",
		"/a/{https://x.example/id|hex}":            "",
		"/a/{sub};/a/{sub|hex}":                    "same prefix",
		"/a/{id|hex}/**;/{org}/{sub}/x":            "same prefix",
		"/a/{sub|base64}":                          "between the braces",
		"/a/{ sub }":                               "between the braces",
		"/a/{|hex}":                                "between the braces",
		"/order-*":                                 "wildcard",
		"/a /b":                                    "contains spaces",
	} {
		err := errors.Join(rulesFor(t, strings.Split(patterns, ";")...).Warnings()...)
		if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %q", patterns, err, want)
		}
	}
}

func FuzzPlaceholders(f *testing.F) {
	rules := rulesFor(f, "/hex/{sub|hex}", "/x/{sub}/{id|hex}/**")
	f.Add("ann", "hex/616e6e")
	f.Add("a|b", "x/a/b/c/")
	f.Fuzz(func(t *testing.T, user, path string) {
		claims := Claims{"sub": user}
		rules.explainUnusableClaim(claims)
		rules.explainRefusal(Subscribe, "/"+path, claims)
		if rules.Decide(Subscribe, "/"+path, claims) == Granted && strings.TrimSuffix(path, "/") != "hex/"+hex.EncodeToString([]byte(user)) {
			t.Errorf("%q gets /%s", user, path)
		}
	})
}

func TestClaimsThatAreLists(t *testing.T) {
	t.Parallel()
	claims := Claims{
		"rooms": []any{"red", "blue", float64(7), "*", "**", "a/b", "", nil, true, []any{"deep"}}, "orgs": []any{"x", "y"},
		"none": []any{}, "words": "red blue", "aud": []any{"chat", "account"}, "sub": []any{"ann"}, "https://a.example/b": []any{"c"},
	}
	for _, c := range []struct {
		rule            string
		granted, denied []string
	}{
		{"/r/{rooms}", []string{"/r/red", "/r/blue", "/r/7"}, []string{"/r/green", "/r/re", "/r/*", "/r/**", "/r/a/b", "/r/true", "/r/deep", "/r/red/x"}},
		{"/r/{rooms}/**", []string{"/r/red/x", "/r/blue/*", "/r/blue/**"}, []string{"/r/red", "/r/**", "/r/a/b", "/r/green/*"}},
		{"/{orgs}/{rooms}", []string{"/x/red", "/y/red", "/y/7"}, []string{"/z/red", "/x/green", "/x/*", "/red/x"}},
		{"/{rooms}/to/{rooms}", []string{"/red/to/red", "/blue/to/blue"}, []string{"/red/to/blue"}},
		{"/r/{https://a.example/b}/x", []string{"/r/c/x"}, []string{"/r/d/x", "/r/c"}},
		{"/r/{none}", nil, []string{"/r/red", "/r/*"}},
		{"/r/{words}", []string{"/r/red blue"}, []string{"/r/red"}},
		{"/r/{aud}", nil, []string{"/r/account", "/r/chat"}},
		{"/r/{sub}", nil, []string{"/r/ann"}},
	} {
		rules, err := NewRules([]Rule{{Channel: c.rule, Allow: []Operation{Subscribe}}})
		if err != nil {
			t.Fatal(err)
		}
		for want, channels := range map[bool][]string{true: c.granted, false: c.denied} {
			for _, channel := range channels {
				if got := rules.Decide(Subscribe, channel, claims); (got == Granted) != want {
					t.Errorf("%s, %s: %s", c.rule, channel, got)
				}
			}
		}
	}
	for _, rule := range []string{"/{a/b", "/{a/b}c", "/{a/{b}", "/a/b}", "/{a/b}//c"} {
		if checkPattern(rule) == "" {
			t.Errorf("%s is taken", rule)
		}
	}
}
