package redact

import (
	"bytes"
	"net/url"
	"testing"
)

func TestParameters(t *testing.T) {
	t.Parallel()
	for target, want := range map[string]string{
		"/cometd?ticket=a&api_key=b=c&flag": "/cometd?ticket=xxxxx&api_key=xxxxx&flag",
		"/app;sig=a;v=1/cometd;k=b":         "/app;sig=xxxxx;v=xxxxx/cometd;k=xxxxx",
		"/user/YW5u==/token=a/inbox":        "/user/YW5u==/token=xxxxx/inbox",
	} {
		if got := string(Parameters([]byte(target))); got != want {
			t.Errorf("%s: got %s, want %s", target, got, want)
		}
	}
}

func TestPageParameters(t *testing.T) {
	t.Parallel()
	for target, want := range map[string]string{
		"/cometd?jsonp=f&message=[a;b/c?d=e]&_=1": "/cometd?jsonp=f&message=xxxxx&_=1",
		"/?%6dessage=a&message=b":                 "/?%6dessage=xxxxx&message=xxxxx",
		"/app;JSESSIONID=a;v=1/page?q=a=b&&":      "/app;JSESSIONID=xxxxx;v=1/page?q=a=b&&",
		"https://h/?access_token=a":               "https://h/?access_token=xxxxx",
		"/message?token":                          "/message?token",
	} {
		if got := string(PageParameters([]byte(target))); got != want {
			t.Errorf("%s: %s", target, got)
		}
	}
}

func FuzzParameters(f *testing.F) {
	f.Add("/cometd;a=b", "jsonp=f")
	f.Fuzz(func(t *testing.T, path, query string) {
		const secret = "sesame"
		before := url.PathEscape(path) + "?" + query
		got := Parameters([]byte(before + "&ticket=" + secret))
		if bytes.Count(got, []byte(secret)) > bytes.Count([]byte(before), []byte(secret)) || len(got) > len("=xxxxx")*len(before)+len("&ticket=xxxxx") {
			t.Errorf("%q", got)
		}
	})
}

func TestClientIDHidesOnlyTheLongLastSegmentOfAnEventSource(t *testing.T) {
	t.Parallel()
	const id = "/cometd/01234567890123456789"
	for _, c := range []struct{ target, accept, want string }{
		{id, "text/event-stream", "/cometd/xxxxx"},
		{id, "*/*", id},
		{"/events", "text/event-stream", "/events"},
	} {
		if got := string(ClientID([]byte(c.target), []byte(c.accept))); got != c.want {
			t.Errorf("%s, %s: %s, want %s", c.target, c.accept, got, c.want)
		}
	}
}
