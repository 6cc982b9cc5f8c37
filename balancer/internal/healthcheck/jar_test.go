package healthcheck

import (
	"net/http"
	"strings"
	"testing"
)

func TestWhichCookiesAJarKeeps(t *testing.T) {
	t.Parallel()
	const past = "; Expires=Thu, 01 Jan 1970 00:00:10 GMT"
	half := strings.Repeat("x", maxJarBytes/2)
	for name, c := range map[string]struct {
		received []string
		want     string
	}{
		"replaced":               {[]string{"a=1", "b=1", "a=2"}, "b=1 a=2"},
		"deleted":                {[]string{"a=1", "b=1", "a=; Max-Age=0"}, "b=1"},
		"expired":                {[]string{"a=1", "b=1", "a=" + past}, "b=1"},
		"Max-Age before Expires": {[]string{"a=1; Max-Age=60" + past}, "a=1"},
		"too many bytes":         {[]string{"a=" + half, "b=1", "c=" + half}, "b=1 c=" + half},
	} {
		var jar Jar
		jar.store((&http.Response{Header: http.Header{"Set-Cookie": c.received}}).Cookies())
		var kept []string
		for _, cookie := range jar.cookies {
			kept = append(kept, cookie.Name+"="+cookie.Value)
		}
		if got := strings.Join(kept, " "); got != c.want {
			t.Errorf("%s: got %.40q, want %.40q", name, got, c.want)
		}
	}
}

// A login filter that redirects every check would otherwise create an HTTP session for each.
func TestJarIsEmptiedOncePerSeriesOfFailures(t *testing.T) {
	t.Parallel()
	var jar Jar
	for i, step := range []struct{ passed, keeps bool }{{true, true}, {false, false}, {false, true}, {true, true}, {false, false}} {
		jar.store([]*http.Cookie{{Name: "sid", Value: "1"}})
		jar.noteResult(step.passed)
		if got := len(jar.cookies) > 0; got != step.keeps {
			t.Errorf("the cookie is kept after check %d: %v, want %v", i, got, step.keeps)
		}
	}
}
