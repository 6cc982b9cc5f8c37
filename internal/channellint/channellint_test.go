package channellint

import (
	"strings"
	"testing"
)

func TestCheck(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"/a", "/a/", "/a/*", "/**", "/my room/*", "/irc/#go", "/room #1", "/c++", "/$SYS/a.b"} {
		if err := Check(name); err != nil {
			t.Error(err)
		}
	}
	for want, names := range map[string][]string{
		"commas":       {"/a /b", "/a/* /b/*", "/a/ *", "/a - /b", "/a # kept"},
		"not expanded": {"/${STAGE}/*", "/$(STAGE)/*"},
		"placeholders": {"/inbox/{sub}", "/user-{id}/**"},
		"wildcard":     {"/order-*", "/orders.*", "/a/***", "/a*/b", "/a/#", "/a/+/b"},
	} {
		for _, name := range names {
			if err := Check(name); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want %q", name, err, want)
			}
		}
	}
}
