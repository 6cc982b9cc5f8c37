package redact

import "testing"

func TestText(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`"http://kim:sesame@a:80/x" and ws://:s@b`:          `"http://kim:xxxxx@a:80/x" and ws://:xxxxx@b`,
		`http://kim@example.com:se/s@m#e%@a`:                `http://kim@example.com:xxxxx@a`,
		`{"error":"\"http://k:s\\\"e@a\": no","to":"a@b"}`:  `{"error":"\"http://k:xxxxx@a\": no","to":"a@b"}`,
		`http://a:80/x,http://kim:sesame@b`:                 `http://a:xxxxx@b`,
		`{"url":"http://a:80","user":"kim@example.com"}`:    "",
		`http://a:80/kim@b http://[::1]:80/@ http://kim@a/`: "",
	} {
		if want == "" {
			want = text
		}
		if got := Text(text); got != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}

func TestURL(t *testing.T) {
	t.Parallel()
	for raw, want := range map[string]string{
		"http://kim:sesame@a:80/x": "http://kim:xxxxx@a:80/x",
		"kim:open \"se/same@a":     "kim:xxxxx@a",
		"http://a:80/kim@b":        "http://a:80/kim@b",
		"http://a/k:m@b":           "http://a/k:m@b",
		"http://kim@a:80":          "http://kim@a:80",
		"a@b://c":                  "a@b://c",
	} {
		if got := URL(raw); got != want {
			t.Errorf("%s: %s, want %s", raw, got, want)
		}
	}
}

func TestTextHidesThePasswordOfAURLWithoutScheme(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`comets: "kim:sesame@10.0.0.1:8080": is not a URL`: `comets: "kim:xxxxx@10.0.0.1:8080": is not a URL`,
		`url kim:se@same@a:1, oort kim:x@b:2/cometd`:       `url kim:xxxxx@a:1, oort kim:xxxxx@b:2/cometd`,
		`mailto:kim@example.org`:                           `mailto:kim@example.org`,
		`{"n":1,"to":"kim@host:22"}`:                       `{"n":1,"to":"kim@host:22"}`,
	} {
		if got := Text(text); got != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}

func TestTextHidesTheValuesOfParameters(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`node client.js 'http://a/cometd?v=1&access_token=sesame' 3`:       `node client.js 'http://a/cometd?v=xxxxx&access_token=xxxxx' 3`,
		`{"error":"Post \"http://k:s@a/?token=sesame\": EOF"}`:             `{"error":"Post \"http://k:xxxxx@a/?token=xxxxx\": EOF"}`,
		`ws://a/?jwt=a.b.c: refused (see http://b/?token=sesame).`:         `ws://a/?jwt=xxxxx: refused (see http://b/?token=xxxxx).`,
		`{"url":"http://a/?token=sesame","n":1} http://a/?token=sesame, b`: `{"url":"http://a/?token=xxxxx","n":1} http://a/?token=xxxxx, b`,
		`HTTP status 404: Cannot POST /cometd?q=it's&token=sesame`:         `HTTP status 404: Cannot POST /cometd?q=xxxxx&token=xxxxx`,
		`http://a/?page=2 has no token=here`:                               `http://a/?page=xxxxx has no token=here`,
	} {
		if got := Text(text); got != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}
