package api

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet"
)

// What parsePublish accepts, encoding/json reads in the same way.
func FuzzParsePublish(f *testing.F) {
	f.Add(message("/a", quote(odd)))
	f.Add(list(message("/a", `{"user":1},"user":"ann"`), message("/b", nested(maxDepth))))
	f.Add(` {"data":null,"\u0063hannel":"\/a/","\u0075ser":"\u00e9"}`)
	f.Fuzz(func(t *testing.T, body string) {
		all, isList, failed := parsePublish([]byte(body))
		if failed != nil {
			if (failed.status != 400 && failed.status != 413) || len(failed.Message) > 1000 {
				t.Fatalf("%+v", failed)
			}
			return
		}
		if !isList {
			body = list(body)
		}
		var want []map[string]json.RawMessage
		if err := json.Unmarshal([]byte(body), &want); err != nil || len(want) != len(all) {
			t.Fatalf("%d messages, want %d: %v", len(all), len(want), err)
		}
		for i, p := range all {
			var channel string
			json.Unmarshal(want[i]["channel"], &channel)
			fields := 2
			if p.user != "" {
				fields++
			}
			if p.Channel != channel || string(p.Data) != string(want[i]["data"]) || len(want[i]) != fields ||
				(want[i]["user"] != nil) != (p.user != "") || comet.Reserved(bayeux.CleanChannel(channel)) {
				t.Fatalf("%s was read as %q, %q for %q", p.Raw, p.Channel, p.Data, p.user)
			}
			if _, err := bayeux.Parse([]byte(`[{"data":{"data":` + p.Data + `}}]`)); err != nil {
				t.Fatalf("another comet would refuse %s: %v", p.Data, err)
			}
		}
	})
}

// Whatever is sent, the answer is JSON, and a failure is the caller's.
func FuzzRequest(f *testing.F) {
	f.Add("POST", "publish", "", "key", message("/kept/a", "1"))
	f.Add("GET", "history", "channel=/kept/*&after=1&limit=2", "", "")
	f.Add("GET", "history", "channel=/kept/*&last=2&before=9", "", "")
	f.Add("DELETE", "users/a%2Fb", "reconnect=true", "", "")
	f.Add("DELETE", "users/ann/subscriptions", "channel=/rooms/1", "", "")
	f.Add("POST", "", "", "", "message=%7B%22channel%22:%22/a%22,%22data%22:1%7D")
	a := start(f)
	f.Fuzz(func(t *testing.T, method, path, query, key, body string) {
		r := &request{
			method: method, path: Prefix + path, query: query, keys: strings.Fields(key), authorization: "Bearer " + token,
			body: func(int) ([]byte, *failure) { return []byte(body), nil },
		}
		answer, failed := a.routeRequest(r)
		if path == "" {
			var form fasthttp.RequestHeader
			form.SetMethod("POST")
			form.SetContentType("application/x-www-form-urlencoded")
			answer, failed = a.serveSessionless(r, &form)
			if answer == nil && failed == nil {
				return
			}
		}
		if status, text := a.finishResponse(answer, failed, func(_, _ string) {}); status >= 500 || !json.Valid(text) {
			t.Fatalf("%d %s", status, text)
		}
	})
}
