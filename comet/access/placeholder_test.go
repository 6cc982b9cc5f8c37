package access

import (
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"testing"
)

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
		"/a /b":                                    "blanks",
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
		rules.explainUnfit(claims)
		rules.explainRefusal(Subscribe, "/"+path, claims)
		if rules.Decide(Subscribe, "/"+path, claims) == Granted && strings.TrimSuffix(path, "/") != "hex/"+hex.EncodeToString([]byte(user)) {
			t.Errorf("%q gets /%s", user, path)
		}
	})
}
